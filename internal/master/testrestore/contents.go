package testrestore

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
)

// contents is what the data say about the cluster that wrote them.
type contents struct {
	prefix      string // of the API servers' keys, with a slash at the end
	objects     int
	otherPrefix string // another one with a cluster below it

	unreadable int   // the number of objects that cannot be decrypted
	why        error // for the first of them

	nodes     []node
	serviceIP string // of the Service "kubernetes"
	rootCA    []byte // the ConfigMap from which pods get the cluster's CA
	kubeadm   string // the version of Kubernetes in kubeadm's ConfigMap
}

type node struct {
	name, kubelet string
	podRanges     []string
}

func newContents(c *config.Cluster) *contents {
	prefix := path.Join("/", cmp.Or(c.APIServer.ExtraArgs["etcd-prefix"], "/registry"))
	return &contents{prefix: strings.TrimSuffix(prefix, "/") + "/"}
}

// name returns a key without the API servers' prefix, and whether it has that.
func (d *contents) name(key string) (string, bool) {
	if prefix, ok := strings.CutSuffix(key, "/namespaces/kube-system"); ok && prefix+"/" != d.prefix {
		d.otherPrefix = prefix
	}
	return strings.CutPrefix(key, d.prefix)
}

var kubeadmVersion = regexp.MustCompile(`kubernetesVersion: "?(v[0-9.]+)`)

// add records an object, or the reason why it cannot be decrypted.
func (d *contents) add(name string, object []byte, unreadable error) {
	d.objects++
	nodeName, isNode := strings.CutPrefix(name, "minions/")
	switch {
	case unreadable != nil:
		d.unreadable++
		if d.why == nil {
			d.why = fmt.Errorf("%.300q is %w", name, unreadable)
		}
	case isNode:
		o, _ := decode[corev1.Node](object) // the API server will report one that cannot be decoded
		n := node{nodeName, o.Status.NodeInfo.KubeletVersion, o.Spec.PodCIDRs}
		if len(n.podRanges) == 0 && o.Spec.PodCIDR != "" {
			n.podRanges = []string{o.Spec.PodCIDR}
		}
		d.nodes = append(d.nodes, n)
	case name == "services/specs/default/kubernetes":
		service, _ := decode[corev1.Service](object)
		d.serviceIP = service.Spec.ClusterIP
	case name == "configmaps/kube-system/kube-root-ca.crt":
		d.rootCA = object
	case name == "configmaps/kube-system/kubeadm-config":
		if m := kubeadmVersion.FindSubmatch(object); m != nil {
			d.kubeadm = string(m[1])
		}
	}
}

// check refuses data that the cluster could not serve. It names all reasons, so that one more attempt
// is enough.
func (d *contents) check(cfg Config) error {
	var errs []error
	var hints []string
	for _, check := range []func(Config) *exitcode.Error{d.checkPrefix, d.checkKeys, d.checkVersion, d.checkPodRanges, d.checkServiceIP} {
		if err := check(cfg); err != nil {
			errs, hints = append(errs, err.Err), append(hints, err.Hint)
		}
	}
	if errs == nil {
		return nil
	}
	return exitcode.Errorf(exitcode.Refused, "%w", errors.Join(errs...)).WithHint("%s", strings.Join(hints, "; and "))
}

func refuse(format string, args ...any) *exitcode.Error {
	return exitcode.Errorf(exitcode.Refused, format, args...)
}

func (d *contents) checkPrefix(Config) *exitcode.Error {
	if d.objects > 0 || d.otherPrefix == "" {
		return nil
	}
	return refuse("Kubernetes' objects are below %.100q, and the API servers would find none below %s", d.otherPrefix, d.prefix).
		WithHint("set apiServer.extraArgs.etcd-prefix to %.100q in cluster.yaml", d.otherPrefix)
}

func (d *contents) checkKeys(cfg Config) *exitcode.Error {
	if d.why == nil {
		return nil
	}
	hint := keyHint(cfg.Cluster.APIServer.ExtraArgs["encryption-provider-config"])
	if errors.Is(d.why, errPlain) {
		hint = "add `- identity: {}` to its providers; " + hint
	}
	return refuse("the API servers could not decrypt %d of the objects: %w", d.unreadable, d.why).WithHint("%s", hint)
}

// checkVersion refuses the data of a newer Kubernetes: an older one drops the fields that it does not know.
func (d *contents) checkVersion(cfg Config) *exitcode.Error {
	newest, witness := config.Kubernetes{Version: cfg.WrittenBy}, "the backup's manifest"
	if cfg.WrittenBy == "" {
		newest.Version, witness = d.kubeadm, "the ConfigMap kubeadm-config"
		for _, n := range d.nodes { // a kubelet is never newer than its API servers
			if k := (config.Kubernetes{Version: n.kubelet}); k.Minor() > newest.Minor() {
				newest, witness = k, fmt.Sprintf("the kubelet of node %.100q", n.name)
			}
		}
	}
	if newest.Minor() <= cfg.Cluster.Kubernetes.Minor() {
		return nil
	}
	return refuse("the data is from Kubernetes v1.%d, according to %s, and kubernetes.version is %s", newest.Minor(), witness, cfg.Cluster.Kubernetes.Version).
		WithHint("set kubernetes.version to a v1.%d in cluster.yaml, and install it: hactl kube get", newest.Minor())
}

// checkPodRanges refuses nodes on which kube-controller-manager exits at every start
// (occupyCIDRs in Kubernetes' nodeipam/ipam/range_allocator.go).
func (d *contents) checkPodRanges(cfg Config) *exitcode.Error {
	ranges := allocatedRanges(cfg.Cluster)
	if ranges == nil {
		return nil
	}
	var outside []string
	for _, n := range d.nodes {
		for i, text := range n.podRanges {
			own, err := netip.ParsePrefix(text)
			if err != nil || i >= len(ranges) || !own.Overlaps(ranges[i]) {
				outside = append(outside, fmt.Sprintf("%.100q has %.50q", n.name, text))
				break
			}
		}
	}
	if outside == nil {
		return nil
	}
	return refuse("the pod ranges of %d of the nodes are outside kubernetes.clusterCIDR %s, so kube-controller-manager would exit at every start: %s",
		len(outside), ranges[0], strings.Join(outside[:min(len(outside), 3)], ", ")).
		WithHint("set kubernetes.clusterCIDR to the old cluster's in cluster.yaml, or allocate-node-cidrs: \"false\" in kube-controller-manager's extraArgs")
}

// allocatedRanges returns the ranges that kube-controller-manager divides among the nodes; nil if it does not.
func allocatedRanges(c *config.Cluster) (ranges []netip.Prefix) {
	i := slices.IndexFunc(c.Singletons, func(s config.Singleton) bool { return s.Name == config.KubeControllerManager })
	if i < 0 {
		return nil
	}
	args := c.Singletons[i].ExtraArgs
	controllers := strings.Split(cmp.Or(args["controllers"], "*"), ",")
	listed := func(sign string) bool {
		return slices.Contains(controllers, sign+"nodeipam") || slices.Contains(controllers, sign+"node-ipam-controller")
	}
	on, err := strconv.ParseBool(args["allocate-node-cidrs"])
	turnedOff := err == nil && !on
	selected := listed("") || slices.Contains(controllers, "*")
	if turnedOff || listed("-") || !selected {
		return nil
	}
	for text := range strings.SplitSeq(cmp.Or(args["cluster-cidr"], c.Kubernetes.ClusterCIDR), ",") {
		if p, err := netip.ParsePrefix(strings.TrimSpace(text)); err == nil {
			ranges = append(ranges, p)
		}
	}
	return ranges
}

// checkServiceIP refuses an address of the API that is not in the API servers' certificates.
func (d *contents) checkServiceIP(cfg Config) *exitcode.Error {
	c := cfg.Cluster
	own, err := c.Kubernetes.ServiceIP()
	if err != nil || d.serviceIP == "" || d.serviceIP == own.String() ||
		slices.Contains(c.FrontDoor.SANs, d.serviceIP) || c.APIServer.ExtraArgs["tls-cert-file"] != "" {
		return nil
	}
	return refuse("pods reach the API at %.50q, and with kubernetes.serviceCIDR %s its certificate would be for %s", d.serviceIP, c.Kubernetes.ServiceCIDR, own).
		WithHint("set kubernetes.serviceCIDR to the old cluster's in cluster.yaml")
}

// warnings returns what does not stop the control plane, but is probably a mistake.
func (d *contents) warnings(cfg Config) (all []string) {
	if d.objects == 0 {
		all = append(all, "the data have no Kubernetes objects below "+d.prefix+": the cluster would be empty")
	}
	ca, _ := master.Archived(cfg.Secrets).Read(path.Join(layout.Layout{}.PKI(), "ca.crt"))
	if len(d.rootCA) > 0 && !shareCertificate(ca, bytes.ReplaceAll(d.rootCA, []byte(`\n`), []byte("\n"))) { // JSON escapes line breaks
		all = append(all, "the cluster had another CA than these keys: its nodes, pods and kubeconfigs will not be accepted (--pki names the cluster's own keys)")
	}
	return all
}

// shareCertificate reports whether a certificate of the PEM file is also in text.
func shareCertificate(file, text []byte) bool {
	text = bytes.Join(bytes.Fields(text), nil)
	for block, rest := pem.Decode(file); block != nil; block, rest = pem.Decode(rest) {
		if bytes.Contains(text, base64.StdEncoding.AppendEncode(nil, block.Bytes)) {
			return true
		}
	}
	return false
}
