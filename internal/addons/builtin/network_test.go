package builtin

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/must"
)

// The lab runs the probe with the real nft.
func TestPoliciesAreOnlyReadyWithRulesAndAReader(t *testing.T) {
	pod := podIn(t, find(t, rendered(t, config.AddonNetwork, cluster(t, "")), "DaemonSet/kube-network-policies"))
	probe := pod.Containers[1].StartupProbe.Exec.Command
	if later := pod.Containers[1].LivenessProbe.Exec.Command; !slices.Equal(later, probe) {
		t.Errorf("rules that are lost later are looked for with %q", later)
	}
	const table, reader = "table inet kube-network-policies", "   98   1234     0 2   128     0     0        0  1\n"
	for name, c := range map[string]struct {
		tables, queues string
		ready          bool
	}{
		"both":                    {table, reader, true},
		"the kernel refuses them": {"table inet filter", reader, false},
		"nobody reads the queue":  {table, "", false},
	} {
		dir := t.TempDir()
		for file, text := range map[string]string{"nft": "#!/bin/sh\necho " + c.tables, "sleep": "#!/bin/sh\n", "nfnetlink_queue": c.queues} {
			must.Do(t, os.WriteFile(filepath.Join(dir, file), []byte(text), 0o700))
		}
		cmd := exec.CommandContext(t.Context(), probe[0], probe[1], strings.ReplaceAll(probe[2], "/proc/net/netfilter", dir))
		cmd.Env = []string{"PATH=" + dir + ":" + os.Getenv("PATH")}
		if out, err := cmd.CombinedOutput(); (err == nil) != c.ready || strings.Contains(string(out), "not enforced") == c.ready {
			t.Errorf("%s: %v, %s", name, err, out)
		}
	}
}
