package workload

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func TestCloudFaults(t *testing.T) {
	const (
		tainted = "spec: {taints: [{key: node.cloudprovider.kubernetes.io/uninitialized, effect: NoSchedule}]}"
		given   = "annotations: {alpha.kubernetes.io/provided-node-ip: '192.0.2.1,2001:db8::1'}}, spec: {providerID: a}, status: {addresses: "
	)
	v := look(t, objects{"nodes": `{kind: Table, columnDefinitions: [{name: Name}, {name: Status}], rows: [{cells: [new, Ready]}], items: [
  {metadata: {name: new}, ` + tainted + `}, {metadata: {name: newer}, ` + tainted + `},
  {metadata: {name: lost}, ` + tainted + `, status: {conditions: [{type: Ready, status: Unknown}]}},
  {metadata: {name: old}},
  {metadata: {name: nat, ` + given + `[{type: ExternalIP, address: 203.0.113.1}, {type: InternalIP, address: 192.0.2.1}]}},
  {metadata: {name: public, ` + given + `[{type: ExternalIP, address: 192.0.2.1}]}},
  {metadata: {name: both, ` + given + `[{type: ExternalIP, address: 192.0.2.1}, {type: InternalIP, address: 10.0.0.1}]}}]}`,
		"new": "{" + tainted + "}", "pod": pod("ReplicaSet", "", rejected)})
	found := must.Get(CloudFaults(t.Context(), v.api))(t)
	for i, want := range []string{"initialized new, newer, so", "no zone to old, which", "given both another"} {
		if len(found) != 3 || !strings.Contains(found[i].Text, want) {
			t.Errorf("want %q in %+v", want, found)
		}
	}
	if u := must.Get(v.Unready(t.Context(), "app"))(t); len(u) == 0 || !strings.Contains(u[0].Text, "wait for the cloud controller") {
		t.Errorf("a pod that no node takes: %+v", u)
	}
}
