package worker

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/kube/conditions"
	"github.com/hactl/hactl/test/must"
)

func TestANodeFollowsCloudProvider(t *testing.T) {
	w := newWhole(t)
	must.Do(t, w.join())
	w.cfg.Ticket, w.settings.Cloud = nil, true
	if w.publish(); !w.rejoins() {
		t.Error("the node does not follow the setting")
	}
	for _, c := range []struct{ has, want string }{{"127.0.0.1", "ExternalIP"}, {"192.0.2.7", "InternalIP"}} { // its own, and a former machine's
		w.nodes["w1"]["spec"] = object{"taints": []object{{"key": conditions.TaintUninitialized}}}
		w.nodes["w1"]["status"].(object)["addresses"] = []object{{"type": "ExternalIP", "address": c.has}}
		must.Do(t, w.join())
		if got := fmt.Sprint(w.nodes["w1"]["status"]); !strings.Contains(got, "address:127.0.0.1 type:"+c.want) {
			t.Errorf("a node at %s has become %s", c.has, got)
		}
	}
	w.has("/etc/systemd/system/"+dropIn, "--cloud-provider=external", "--node-ip=127.0.0.1")
	if !strings.Contains(w.talk.String(), "once the cloud controller has initialized it") {
		t.Errorf("it has said:\n%s", w.talk.String())
	}
}
