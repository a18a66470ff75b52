package nodefailover

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/failover"
	"github.com/hactl/hactl/internal/failover/probe"
)

// A revocation ends with the deletion of the Node.
func TestADeletedNodeIsGoneAndNobodysWitness(t *testing.T) {
	c := &Controller{Config: Config{Voters: func() []config.Master { return nil }}, nodes: map[string]node{}, prober: &probe.Prober{}}
	object := func(i int) json.RawMessage {
		return fmt.Appendf(nil, `{"metadata": {"name": "n%d", "annotations": {%q: "a"}}, "status": {"addresses": [{"type": "InternalIP", "address": "192.0.2.%[1]d"}]}}`,
			i, failover.NonceAnnotation)
	}
	want := func(when string, gone bool, peers int) {
		t.Helper()
		if p, _ := c.Terms("n1"); c.Gone("n2") != gone || c.Gone("n1") || len(p.Peers.Witnesses) != peers {
			t.Errorf("%s: n2 is gone: %v, n1: %v; the peers of n1: %v", when, c.Gone("n2"), c.Gone("n1"), p.Peers)
		}
	}
	want("while the API has not answered", false, 0)
	c.listed("", []json.RawMessage{object(1), object(2), object(3)})
	want("with three nodes", false, 2)
	c.changed("DELETED", object(2))
	want("after the deletion", true, 1)
	c.changed("ADDED", object(2))
	want("after it has registered again", false, 2)
	c.listed("", []json.RawMessage{object(1), object(3)})
	want("after a deletion that the watch has missed", true, 1)
	c.changed("MODIFIED", append([]byte(`{"spec": {"taints": [{"key": "node-role.kubernetes.io/control-plane", "effect": "NoSchedule"}]},`), object(3)[1:]...))
	want("beside a tainted master", true, 0)
}
