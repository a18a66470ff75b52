//go:build lab

package masters

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/ops/upgrade"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/must"
)

// installed is the path of hactl on the hosts of this test, each of which has its own copy.
const installed = "/usr/local/bin/hactl"

// One command brings hactl on three masters, and etcd with it, to the version of the program that
// was called, while one master loses its power. Another one brings it back, and no write at the virtual IP fails.
func TestHactlIsUpgradedByOneCommand(t *testing.T) {
	m := upWith(t, hosts.Config{Hosts: 3, Binds: []hosts.Bind{{Source: hactlOf(t, "0000000000aa"), Target: "/opt/hactl/before"}}})
	for _, n := range three {
		m.shell(t, n, "mkdir -p "+kubeDir+" && ln -s /opt/hactl/kube/* "+kubeDir+" && cp /opt/hactl/before/hactl /opt/hactl/bin/podmaster /usr/local/bin")
		m.write(t, n, "/etc/hactl/cluster.yaml", m.configText(t, three...)+withVIP+"kubernetes: {binDir: "+kubeDir+"}\n", 0o644)
	}
	must.Do(t, m.Each(three, func(h *hosts.Host) error {
		_, err := h.Exec(t.Context(), installed, "bootstrap", "--ignore-preflight", "DiskFsync")
		return err
	}))
	m.healthy(t, three...)
	old, young := m.hactls(t, "m1"), m.versionOf(t, "m1", hactl)
	if strings.Contains(old, young) || !strings.Contains(old, "0000000000aa") {
		t.Fatalf("it runs %s, and the new one is %s", old, young)
	}
	w := m.writer(t, three...)
	w.progress(t, "before the upgrade")
	t.Log(m.must(t, "m1", "upgrade", "plan", "--hactl", "--ignore", "Backup"))
	began := time.Now()
	applied := make(chan outcome, 1)
	go func() {
		applied <- m.run(t.Context(), "m1", "upgrade", "apply", "--hactl", "--canary", "1s", "--ignore", "Backup")
	}()
	cut := m.upgraded(t, "m1", "a master without the command in the middle of its turn", func(r upgrade.Record) bool {
		return r.Doing != nil && r.Doing.Part == upgrade.Hactl && r.Doing.Master != "m1"
	}).Doing.Master
	m.powerOff(t, cut)
	m.powerOn(t, cut)
	t.Log((<-applied).must(t))
	t.Logf("measure: hactl of three masters with a power cut of %s: %.0f s", cut, time.Since(began).Seconds())
	for _, n := range three {
		if got := m.hactls(t, n); strings.Contains(got, "0000000000aa") {
			t.Errorf("%s runs\n%s", n, got)
		}
	}
	m.healthy(t, three...)
	w.progress(t, "after the upgrade")

	began = time.Now()
	m.movesVIP(t, func(string) { t.Log(m.must(t, "m2", "upgrade", "rollback", "--yes")) })
	t.Logf("measure: back: %.0f s", time.Since(began).Seconds())
	for _, n := range three {
		if got := m.hactls(t, n); strings.Contains(got, young) {
			t.Errorf("%s runs\n%s", n, got)
		}
	}
	m.healthy(t, three...)
	w.progress(t, "after the way back")
	w.lost(t)
}

// hactls returns the versions that a host's units run.
func (m *masters) hactls(t *testing.T, host string) string {
	t.Helper()
	var all []string
	for _, unit := range []string{"hactl-etcd", "hactl-lb", "hactl-agent", "hactl-vip"} {
		pid := strings.TrimSpace(m.shell(t, host, "systemctl show -P MainPID "+unit).stdout)
		all = append(all, unit+" "+m.versionOf(t, host, "/proc/"+pid+"/exe"))
	}
	return strings.Join(all, "\n")
}

func (m *masters) versionOf(t *testing.T, host, program string) string {
	t.Helper()
	return strings.TrimSpace(m.shell(t, host, program+" version").stdout)
}

// hactlOf builds hactl as if from another commit, and returns its folder.
func hactlOf(t *testing.T, commit string) string {
	t.Helper()
	dir := t.TempDir()
	cmd := exec.CommandContext(t.Context(), "go", "build", "-buildvcs=false", "-ldflags", "-s -w -X github.com/hactl/hactl/internal/base/version.commit="+commit,
		"-o", filepath.Join(dir, "hactl"), "github.com/hactl/hactl/cmd/hactl")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatal(fmt.Errorf("%w: %s", err, out))
	}
	return dir
}
