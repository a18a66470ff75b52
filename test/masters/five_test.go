//go:build lab

package masters

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/test/testwait"
)

// Three masters become five, both new ones at the same time. The first three are lost, and the cluster goes on
// from the other two.
func TestFiveMasters(t *testing.T) {
	m := controlPlane.Copy(t)
	five := m.Names()
	w := m.writer(t, three...)
	m.configure(t, five...)
	m.bootstrap(t, five[3:])
	m.bootstrap(t, three)
	w.progress(t, "with five masters")
	w.stop()
	<-w.done
	m.stand(t, five) // all have what was written
	m.recoverFrom(t, five[3:], three)
	w.lost(t)
}

// recoverFrom loses all masters but those left, and recovers from the newest data. Then the
// API servers that are left serve, and the others return.
func (m *masters) recoverFrom(t *testing.T, left, lost []string) {
	t.Helper()
	m.powerOff(t, lost...)
	names := strings.Join(lost, ",")
	newest := ""
	testwait.For(t, "those left to miss their leader", patience, func() error {
		o := m.run(t.Context(), left[0], "recover", "--dry-run", "--lost", names, "-o", "json")
		var found struct{ Newest, Refused string }
		if err := o.decode(&found); err != nil {
			return err
		}
		if found.Newest == "" || found.Refused != "" {
			return errors.New(o.String())
		}
		newest = found.Newest
		return nil
	})
	for _, n := range left {
		if n != newest {
			m.refused(t, n, 3, "on "+newest+": hactl recover --lost "+names, "recover", "--yes", "--lost", names)
		}
	}
	began := time.Now()
	m.must(t, newest, "recover", "--yes", "--lost", names)
	for _, n := range left {
		m.create(t, n, "recovered-"+n)
	}
	t.Logf("measure: recover with %d of %d left, until each writes: %.1fs", len(left), len(left)+len(lost), time.Since(began).Seconds())
	m.frontDoors(t, left...)
	m.powerOn(t, lost...)
	m.stand(t, slices.Sorted(slices.Values(slices.Concat(left, lost))))
	if o := m.admin(t, lost[0], "get", "configmap", "recovered-"+left[0], "recovered-"+left[1]); o.code != 0 {
		t.Errorf("written after the recovery, and lost: %v", o)
	}
}

// stand waits until the cluster has exactly these masters, and all of them are healthy, vote and
// serve.
func (m *masters) stand(t *testing.T, names []string) {
	t.Helper()
	m.healthy(t, names...)
	if v := m.voters(t, names[0]); !slices.Equal(v, names) {
		t.Errorf("voters %v, want %v", v, names)
	}
	m.frontDoors(t, names...)
}

// shrink runs `hactl leave` on some masters, one after the other, and removes them from the
// configuration of the others.
func (m *masters) shrink(t *testing.T, w *writer, leaving, left []string) {
	t.Helper()
	for _, n := range leaving {
		o := m.must(t, n, "leave")
		t.Logf("measure: leave of %s: %.1fs", n, o.took.Seconds())
		w.progress(t, "after "+n+" has left")
		m.refused(t, n, 3, "cannot return as the same member", "bootstrap")
		m.idle(t, n)
	}
	m.configureOn(t, left, left...)
	m.stand(t, left)
	w.progress(t, "with the masters that are left")
}

// configureOn writes the configuration with the named masters on some hosts only.
func (m *masters) configureOn(t *testing.T, on []string, names ...string) {
	t.Helper()
	for _, h := range on {
		m.write(t, h, "/etc/hactl/cluster.yaml", m.configText(t, names...), 0o644)
	}
}

// idle checks that nothing of hactl runs on a host or will start at its next boot. The last run of
// hactl-config may have failed, because the node was deleted before its timer was stopped.
func (m *masters) idle(t *testing.T, host string) {
	t.Helper()
	o := m.command(t.Context(), host, "sh", "-c", `systemctl list-units --all --plain --no-legend --type=service,socket,timer,target 'hactl*' 'kube*' 'podmaster*' | awk '$3 != "inactive" && !($1 == "hactl-config.service" && $3 == "failed")'; `+
		`ls /etc/systemd/system/multi-user.target.wants /etc/systemd/system/sockets.target.wants /etc/systemd/system/timers.target.wants 2>/dev/null | grep -E '^(hactl|kube|podmaster)'; true`)
	if o.code != 0 || o.stdout != "" {
		t.Errorf("%s: something of ours runs, or is enabled: %v", host, o)
	}
}
