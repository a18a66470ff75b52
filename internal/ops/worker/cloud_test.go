package worker

import (
	"context"
	"fmt"
	"io"
	"os"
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

// restored is a machine whose Node has a former instance's provider ID. The cloud controller deletes it while a join waits for it.
type restored struct {
	*whole
	io.Writer
}

func (m restored) Write(text []byte) (int, error) {
	if strings.Contains(string(text), "but not ready") {
		m.mu.Lock()
		delete(m.nodes, "w1")
		m.mu.Unlock()
	}
	return m.Writer.Write(text)
}

func (m restored) Restart(ctx context.Context, name string, force bool) error {
	m.mu.Lock()
	if name == kubeletUnit && m.nodes["w1"] == nil {
		m.node("w1")
	}
	m.mu.Unlock()
	return m.whole.Restart(ctx, name, force)
}

func TestANodeThatTheCloudControllerDeletesRegistersAgain(t *testing.T) {
	w := newWhole(t)
	w.settings.Cloud = true
	w.publish()
	must.Do(t, w.join())
	m := restored{w, &w.talk}
	w.cfg.Ticket, w.cfg.Host, w.cfg.Progress = nil, m, m
	returns := func(when string) {
		t.Helper()
		w.write(networkFile, "the old subnet")
		must.Do(t, w.join())
		if _, err := os.Stat(w.cfg.Layout.Under(networkFile)); err == nil || w.nodes["w1"] == nil {
			t.Errorf("%s: the node is %v, and the old subnet's file: %v", when, w.nodes["w1"], err)
		}
	}
	w.nodes["w1"]["status"] = object{}
	returns("during a join")
	if w.rejoins() {
		t.Error("a node that exists joins again")
	}
	delete(w.nodes, "w1")
	if w.pods = []string{"flannel"}; w.rejoins() {
		t.Error("it joins again while flannel has the old subnet")
	}
	if w.pods = nil; !w.rejoins() {
		t.Error("the timer does not bring the node back")
	}
	returns("later")
}
