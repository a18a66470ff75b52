//go:build e2e && alerts

package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// TestAlerts causes one fault after another in a cluster that a real Prometheus monitors. Each
// alert fires for its fault, and ends after the remedy that it names, or by itself.
func TestAlerts(t *testing.T) {
	c := newCluster(t, "127.0.62.0")
	// A test restore would fail while the backups are gone, and keep its alert for ten more minutes.
	c.up(t, "--drop-in", tempFile(t, "drop-in.yaml", "etcd: {quota: 64Mi, backup: {rehearse: never}}\n"))
	c.waitHealthy(t)
	began := time.Now()
	p := c.watched(t)
	fires := func(alerts ...string) {
		t.Helper()
		for _, a := range alerts {
			p.firing(t, a, true, 8*time.Minute) // HactlBackupLate needs five
			t.Logf("after %.0f s: %s fires", time.Since(began).Seconds(), a)
		}
	}
	ends := func(alerts ...string) {
		t.Helper()
		for _, a := range alerts {
			p.firing(t, a, false, 3*time.Minute)
		}
		t.Logf("after %.0f s: %v fire no more", time.Since(began).Seconds(), alerts)
	}
	ends(allAlerts...)

	c.must(t, "singleton", "pause", "kube-scheduler", "--yes", "--root", c.root("m1"))
	fires("HactlSingletonStopped")
	c.must(t, "singleton", "resume", "kube-scheduler", "--root", c.root("m1"))

	for range 3 {
		c.restarted(t, p, "m1", "lb")
	}
	fires("HactlProgramFlaps")

	// Begin with what the agents check only once a minute, so that the rest happens meanwhile.
	// Without the CA's key, neither backups nor Prometheus' certificate can be made.
	c.places(t, func(place string) error { return errors.Join(os.RemoveAll(place), os.WriteFile(place, nil, 0o600)) })
	if r := c.run(t.Context(), "backup", "save", "--root", c.root("m2")); r.code == 0 {
		t.Fatalf("a backup in a file: %v", r)
	}
	caKey := filepath.Join(c.root("m3"), "etc/kubernetes/pki/ca.key")
	must.Do(t, os.Rename(caKey, caKey+".away"))
	must.Do(t, os.Rename(filepath.Join(c.root("m3"), "etc/kubernetes/pki/scheduler.crt"), filepath.Join(t.TempDir(), "scheduler.crt")))

	c.must(t, "watchdog", "pause", "--root", c.root("m2"))
	c.must(t, "dev", "pause", "m2", "kube-apiserver")
	fires("HactlProgramSilent", "HactlWatchdogHolds")
	c.must(t, "dev", "resume", "m2", "kube-apiserver")
	c.must(t, "watchdog", "resume", "--root", c.root("m2"))

	c.fill(t, p)
	fires("HactlEtcdFull")
	c.answer(t, admin, "delete", "configmap", "--all", "--namespace=default", "--wait=false")
	c.must(t, "etcd", "alarm", "repair", "--yes", "--root", c.root("m1"))

	// Certificates from before this moment now expire too early, and later ones do not.
	p.notice = fmt.Sprintf("(%d - time())", time.Now().Add(365*24*time.Hour-5*time.Second).Unix())
	p.noticeEarly(t)
	fires("HactlReaderCertificateEnds")
	p.change(t, `90 \* 86400`, "4000 * 86400") // more than a CA's ten years
	fires("HactlCAExpires")
	c.render(t, p)

	fires("HactlCertificatesFail", "HactlBackupsFail")
	p.change(t, `\+ 600`, "- 6900") // five minutes after the last backup, instead of two hours
	fires("HactlBackupLate")
	must.Do(t, os.Rename(caKey+".away", caKey))
	c.places(t, func(place string) error { // a new folder must be confirmed by a person
		return errors.Join(os.Remove(place), os.Mkdir(place, 0o700), os.WriteFile(filepath.Join(place, ".hactl-backups"), nil, 0o600))
	})
	c.must(t, "backup", "save", "--root", c.root("m1"))
	ends("HactlBackupLate")
	c.render(t, p)
	ends(allAlerts...)

	c.must(t, "dev", "stop", "m3")
	fires("HactlMasterSilent")
	c.must(t, "dev", "stop", "m2")
	fires("HactlEtcdNoLeader", "HactlNoAPIServer")
	c.must(t, "dev", "down")
	fires("HactlClusterSilent")
	c.must(t, "dev", "up", "--timeout", "10m") // a busy machine takes long
	ends(allAlerts...)
}

var allAlerts = []string{
	"HactlClusterSilent", "HactlMasterSilent", "HactlProgramSilent", "HactlEtcdNoLeader", "HactlNoAPIServer", "HactlSingletonStopped",
	"HactlWatchdogHolds", "HactlProgramFlaps", "HactlEtcdFull", "HactlCertificatesFail", "HactlBackupsFail", "HactlBackupLate",
	"HactlReaderCertificateEnds", "HactlCAExpires",
}

// restarted kills a process and waits until Prometheus has seen its successor. A restart between two
// scrapes would not count.
func (c *cluster) restarted(t *testing.T, p *prometheus, master, process string) {
	t.Helper()
	started := func() (string, error) {
		got, err := p.query(t.Context(), fmt.Sprintf(`process_start_time_seconds{master=%q,program="hactl-%s"}`, master, process))
		if err == nil && len(got) != 1 {
			err = fmt.Errorf("%d values", len(got))
		}
		if err != nil {
			return "", err
		}
		return fmt.Sprint(got[0].Value[1]), nil
	}
	before := must.Get(started())(t)
	c.must(t, "dev", "kill", master, process)
	testwait.For(t, "Prometheus to see the new "+process, time.Minute, func() error {
		now, err := started()
		if err == nil && now == before {
			err = errors.New("it only knows the old one")
		}
		return err
	})
}

// places calls do with each master's folder for backups.
func (c *cluster) places(t *testing.T, do func(string) error) {
	t.Helper()
	for _, m := range c.masters(t) {
		place := filepath.Join(c.Dir, m, "var/backups/hactl")
		must.Do(t, errors.Join(os.MkdirAll(filepath.Dir(place), 0o755), do(place)))
	}
}

// fill writes to etcd until the alert fires, because it varies how much space a write takes.
func (c *cluster) fill(t *testing.T, p *prometheus) {
	file := tempFile(t, "filling", strings.Repeat("x", 1000<<10))
	for i := range 64 {
		c.answer(t, admin, "create", "configmap", fmt.Sprintf("filling-%d", i), "--from-file="+file)
		if firing, err := p.query(t.Context(), `ALERTS{alertname="HactlEtcdFull",alertstate="firing"}`); err == nil && len(firing) > 0 {
			return
		}
	}
}
