//go:build lab

package masters

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// slowDisk delays each sync of an etcd member's files with strace, until the returned func is
// called. The lab's disks are the machine's, and the kernel cannot slow them down.
func (m *masters) slowDisk(t *testing.T, host string, by time.Duration) (heal func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	h := must.Get(m.Named(host))(t)
	cmd, err := h.Command(ctx, "strace", "-f", "-qq", "-o", "/run/strace", "-p", strconv.Itoa(m.mainPID(t, host, "hactl-etcd")),
		"-e", "trace=fsync,fdatasync", "-e", fmt.Sprintf("inject=fsync,fdatasync:delay_enter=%dms", by.Milliseconds()))
	must.Do(t, err)
	must.Do(t, cmd.Start())
	ended := make(chan struct{})
	go func() { defer close(ended); _ = cmd.Wait() }()
	heal = func() {
		cancel()
		<-ended
		m.shell(t, host, "rm /run/strace")
	}
	testwait.For(t, "a sync of etcd on "+host+" to be slow", patience, func() error {
		select {
		case <-ended:
			t.Fatal("strace ended")
		default:
		}
		return m.command(t.Context(), host, "grep", "-c", "sync", "/run/strace").exits(0)
	})
	return heal
}

// A slow disk under etcd is a fault of etcd: no API server is restarted for it, and no host gives
// up.
func TestWatchdogSlowDisk(t *testing.T) {
	m := shared(t)
	w := m.writer(t, three...)
	pids, began := m.mainPIDs(t, "kube-apiserver"), time.Now()

	// Only the leader, by less than an election timeout.
	m.giveAll(t, "m1")
	heal := m.slowDisk(t, "m1", 600*time.Millisecond)
	m.lookFor(t, "with a slow disk under the leader", 30*time.Second, nil)
	w.progress(t, "with a slow disk under the leader")
	t.Logf("measure: with 600 ms a sync under the leader: %v", summary(m.report(t, "m2")))
	heal()
	m.healthy(t, three...)

	// All members, by more than a request's deadline: no write is agreed on in time.
	var heals []func()
	for _, n := range three {
		heals = append(heals, m.slowDisk(t, n, 4*time.Second))
	}
	testwait.For(t, "hactl status to tell that etcd is ill", patience, func() error {
		o := m.run(t.Context(), "m2", "status")
		if o.code != 4 || !strings.Contains(o.stdout, "etcd") {
			return wants("etcd, and exit code 4", o)
		}
		t.Logf("with 4 s a sync everywhere: %v", o)
		return nil
	})
	sick := 0
	m.lookFor(t, "with slow disks everywhere", 45*time.Second, func() {
		o := m.run(t.Context(), "m1", "watchdog", "status")
		if strings.Contains(o.stdout, "dependency is sick, etcd") {
			sick++
		}
	})
	t.Logf("measure: held for etcd's sake in %d looks", sick)
	for _, heal := range heals {
		heal()
	}
	m.healthy(t, three...)
	if after := m.mainPIDs(t, "kube-apiserver"); !slices.Equal(pids, after) {
		t.Errorf("API servers were restarted: main processes %v, before %v", after, pids)
	}
	for _, e := range m.restarts(t, "m1", began) {
		if e.Unit == "kube-apiserver" {
			t.Errorf("the watchdog restarted an API server: %+v", e)
		} else {
			t.Logf("another restart: %+v", e)
		}
	}
	w.lost(t)
}

// mainPIDs returns a unit's main processes on the three masters.
func (m *masters) mainPIDs(t *testing.T, unit string) (pids []int) {
	t.Helper()
	for _, n := range three {
		pids = append(pids, m.mainPID(t, n, unit))
	}
	return pids
}

// lookFor calls look repeatedly for the given time.
func (m *masters) lookFor(t *testing.T, what string, d time.Duration, look func()) {
	t.Helper()
	since := time.Now()
	testwait.For(t, fmt.Sprintf("%v %s", d, what), patience, func() error {
		if look != nil {
			look()
		}
		if time.Since(since) < d {
			return errors.New("not yet")
		}
		return nil
	})
}

// summary shortens a report to a few words.
func summary(r status.Report) string {
	words := []string{string(r.Verdict)}
	for _, reason := range r.Reasons {
		words = append(words, fmt.Sprintf("%s %s: %s", reason.Code, reason.Object, reason.Text))
	}
	return strings.Join(words, "; ")
}
