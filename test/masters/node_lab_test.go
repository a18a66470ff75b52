//go:build lab

package masters

import (
	"strings"
	"testing"
)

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
