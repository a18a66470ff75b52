package plan

import (
	"encoding/json"
	"net/netip"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/config"
)

// PluginPolicy is a network policy of another kind than NetworkPolicy, such as Cilium's or Calico's.
type PluginPolicy struct {
	Kind        string
	Metadata    struct{ Namespace, Name string }
	Spec, Specs json.RawMessage
}

// CheckPolicies refuses the policies that would cut pods off when the kubernetes Service gets the API servers'
// new port. A network plugin judges a connection after the Service's address has become a master's.
func (p *Plan) CheckPolicies(standard []networkingv1.NetworkPolicy, others []PluginPolicy) {
	old, next := p.Cluster.FrontDoor.Port, p.Cluster.APIServer.Port
	fix := "name port " + strconv.Itoa(next) + " beside it; the kubernetes Service will lead there"
	for _, policy := range standard {
		cutOff := func(m config.Master) bool {
			return allows(policy, m, old) && !slices.ContainsFunc(standard, func(other networkingv1.NetworkPolicy) bool {
				return covers(other, policy) && allows(other, m, next)
			})
		}
		if slices.ContainsFunc(p.Cluster.Masters, cutOff) {
			p.Refuse(fix, "NetworkPolicy %s/%s lets its pods reach the masters at port %d, but not at %d", policy.Namespace, policy.Name, old, next)
		}
	}
	for _, policy := range others {
		names := func(port int) bool {
			return regexp.MustCompile(`\b` + strconv.Itoa(port) + `\b`).Match(slices.Concat(policy.Spec, policy.Specs))
		}
		if names(old) && !names(next) {
			p.Refuse(fix, "%s %s names port %d, but not %d", policy.Kind, path.Join(policy.Metadata.Namespace, policy.Metadata.Name), old, next)
		}
	}
}

// covers reports whether a certainly selects all pods that b does.
func covers(a, b networkingv1.NetworkPolicy) bool {
	selector := a.Spec.PodSelector
	selectsAll := reflect.DeepEqual(selector, metav1.LabelSelector{}) || reflect.DeepEqual(selector, b.Spec.PodSelector)
	return a.Namespace == b.Namespace && selectsAll
}

// allows reports whether a policy lets its pods connect to a master's port. Peers that select pods do not count:
// Kubernetes does not say whether they match a machine's own address.
func allows(policy networkingv1.NetworkPolicy, m config.Master, port int) bool {
	address, _ := netip.ParseAddr(m.Address)
	contains := func(cidr string) bool {
		prefix, _ := netip.ParsePrefix(cidr)
		return prefix.Contains(address)
	}
	isMaster := func(peer networkingv1.NetworkPolicyPeer) bool {
		return peer.IPBlock != nil && contains(peer.IPBlock.CIDR) && !slices.ContainsFunc(peer.IPBlock.Except, contains)
	}
	isPort := func(p networkingv1.NetworkPolicyPort) bool {
		switch {
		case p.Protocol != nil && *p.Protocol != corev1.ProtocolTCP:
			return false
		case p.Port == nil:
			return true
		case p.EndPort != nil:
			return int(p.Port.IntVal) <= port && port <= int(*p.EndPort)
		}
		return int(p.Port.IntVal) == port
	}
	return slices.Contains(policy.Spec.PolicyTypes, networkingv1.PolicyTypeEgress) &&
		slices.ContainsFunc(policy.Spec.Egress, func(rule networkingv1.NetworkPolicyEgressRule) bool {
			toMaster := len(rule.To) == 0 || slices.ContainsFunc(rule.To, isMaster)
			toPort := len(rule.Ports) == 0 || slices.ContainsFunc(rule.Ports, isPort)
			return toMaster && toPort
		})
}
