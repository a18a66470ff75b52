//go:build lab

package masters

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/node"
)

// upWithWorker brings up m1 to m3, and w1: a machine that node.Equip has equipped, and of which
// hactl knows nothing yet.
func upWithWorker(t *testing.T, cfg hosts.Config) *masters {
	t.Helper()
	cfg.Names = []string{"m1", "m2", "m3", "w1"}
	image, err := node.Image(t.Context(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	m := upWith(t, cfg, controlPlaneOnly)
	m.shell(t, "w1", "rm -r /etc/hactl")
	if err := node.Install(t.Context(), m.Host(4), node.Options{Image: image, Worker: true}); err != nil {
		t.Fatal(err)
	}
	return m
}

// worker makes w1 a node of the cluster, on which a pod answers.
func (m *masters) worker(t *testing.T) {
	t.Helper()
	token := strings.TrimSpace(m.must(t, "m1", "token", "create", "--worker").stdout)
	m.must(t, "w1", "join", "--worker", token, "--label", "disk=ssd", "--ignore-preflight", "Forwarding")
	m.write(t, "m1", "/root/web.yaml", servingPod, 0o600)
	m.kubectlOn(t, "m1", "apply", "-f", "/root/web.yaml")
	m.podAnswers(t, "m1")
}

// pod is the process of w1's pod.
func (m *masters) pod(t *testing.T) string {
	t.Helper()
	return m.shell(t, "w1", "pgrep -f '^/podwork serve'").stdout
}
