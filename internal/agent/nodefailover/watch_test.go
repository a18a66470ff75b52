package nodefailover

import (
	"encoding/json"
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/failover"
	"github.com/hactl/hactl/internal/failover/probe"
	"github.com/hactl/hactl/test/must"
)

func nodeOf(t *testing.T, format string, args ...any) (n *corev1.Node) {
	t.Helper()
	must.Do(t, json.Unmarshal(fmt.Appendf(nil, format, args...), &n))
	return n
}

// A revocation ends with the deletion of the Node.
func TestADeletedNodeIsGoneAndNobodysWitness(t *testing.T) {
	c := &Controller{voters: func() []config.Master { return nil }, nodes: map[string]node{}, prober: &probe.Prober{}}
	object := func(i int) *corev1.Node {
		return nodeOf(t, `{"metadata": {"name": "n%d", "annotations": {%q: "a"}}, "status": {"addresses": [{"type": "InternalIP", "address": "192.0.2.%[1]d"}]}}`,
			i, failover.NonceAnnotation)
	}
	want := func(when string, gone bool, peers int) {
		t.Helper()
		if p, _ := c.Terms("n1"); c.Gone("n2") != gone || c.Gone("n1") || len(p.Peers.Witnesses) != peers {
			t.Errorf("%s: n2 is gone: %v, n1: %v; the peers of n1: %v", when, c.Gone("n2"), c.Gone("n1"), p.Peers)
		}
	}
	want("while the API has not answered", false, 0)
	c.listed("", []*corev1.Node{object(1), object(2), object(3)})
	want("with three nodes", false, 2)
	c.changed("DELETED", object(2))
	want("after the deletion", true, 1)
	c.changed("ADDED", object(2))
	want("after it has registered again", false, 2)
	c.listed("", []*corev1.Node{object(1), object(3)})
	want("after a deletion that the watch has missed", true, 1)
	master := object(3)
	master.Spec.Taints = []corev1.Taint{{Key: "node-role.kubernetes.io/control-plane", Effect: "NoSchedule"}}
	c.changed("MODIFIED", master)
	want("beside a tainted master", true, 0)
}
