package dashboard

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/test/must"
)

// report returns one of the reports with which `hactl status` is tested.
func report(t testing.TB, name string) *status.Report {
	t.Helper()
	text := must.Get(os.ReadFile(filepath.Join("..", "testdata", name+".json")))(t)
	r := &status.Report{}
	must.Do(t, json.Unmarshal(text, r))
	return r
}

// night returns the events of a night in which m2 rebooted and the API server of m1 hung.
func night(now time.Time) []event.Event {
	at := func(before time.Duration, master, source, unit, action, reason, detail string) event.Event {
		return event.Event{Time: now.Add(-before), Master: master, Source: source, Unit: unit, Action: action, Reason: reason, Detail: detail, Result: "ok"}
	}
	return []event.Event{
		at(20*time.Hour, "m2", "supervisor", "hactl-etcd", "leads", "elected", "term 6"),
		at(5*time.Hour, "m3", "backup", "backup", "save", "due", "84 MiB"),
		at(3*time.Hour, "m2", "supervisor", "hactl-etcd", "ended", "exit 0", "pid 71"),
		at(3*time.Hour-50*time.Millisecond, "m1", "supervisor", "hactl-etcd", "leads", "elected", "term 7"),
		at(3*time.Hour-time.Second, "m3", "supervisor", "podmaster@kube-scheduler", "holds", "elected", "token 4001"),
		at(3*time.Hour-30*time.Second, "m2", "supervisor", "hactl-etcd", "active", "serves", "pid 12, restarts 0"),
		at(10*time.Minute, "m1", "watchdog", "kube-apiserver", "restart", "no answer", "3 of 3"),
		at(10*time.Minute-time.Second, "m1", "supervisor", "kube-apiserver", "ended", "signal: killed", "pid 80"),
		at(10*time.Minute-9*time.Second, "m1", "supervisor", "kube-apiserver", "active", "serves", "pid 95, restarts 1"),
	}
}
