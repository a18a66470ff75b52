package spare

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/agent/supervise"
	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/test/must"
)

// A spare waits while something prevents the replacement. Then it runs the command that replaces
// the lost master, until it succeeds.
func TestSpareReplacesAMasterOnlyWhenAllowed(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	must.Do(t, os.MkdirAll(l.State(), 0o700))
	synctest.Test(t, func(t *testing.T) { waitsForItsDay(t, l) })
}

func waitsForItsDay(t *testing.T, l layout.Layout) {
	c := config.Default()
	c.Name, c.Etcd.ReplaceAfter = "prod", time.Hour
	for _, name := range []string{"m1", "m2", "m3", "m4"} {
		c.Masters = append(c.Masters, config.Master{Name: name, Address: "10.0.0." + name[1:], Spare: name == "m4"})
	}
	var ran []string
	var reported []event.Event
	var backups ledger.State
	missed, busy, broken := status.Seconds(60), false, errors.New("no room\nat all")
	members := lostForTwoHours().members
	members[1].Reachable = true
	s := &Standby{
		Env:        part.Env{Cluster: c, Layout: l, Self: c.Masters[3], Record: func(e event.Event) { reported = append(reported, e) }, Logger: logging.Discard()},
		ConfigHash: func() string { return "c" },
		Busy:       func(context.Context) (bool, error) { return busy, nil },
		Backups:    func(context.Context) (ledger.State, error) { return backups, nil },
		Members:    func(context.Context) ([]etcdadmin.MemberStatus, error) { return slices.Clone(members), nil },
		Missing: func(context.Context) api.Witnesses {
			reported := api.Missing{Config: "c", For: map[string]status.Seconds{"m2": missed}}
			return api.Witnesses{"m1": reported, "m3": reported}
		},
		Hactl: func(_ context.Context, args ...string) ([]byte, error) {
			ran = append(ran, strings.Join(args[:min(5, len(args))], " "))
			if args[1] == "--dry-run" {
				return nil, nil
			}
			if replacing(l) != "m2" || !IsSpare(c, l) {
				t.Error("nothing would go on if it was cut off now")
			}
			if broken == nil {
				in := etcddata.NewIntent("prod", "m4", []etcddata.Peer{{Name: "m4", URL: c.Masters[3].EtcdPeerURL()}})
				return nil, etcddata.WriteIntent(l.State(), l.EtcdData(), in)
			}
			return nil, broken
		},
	}
	// see runs one check, and expects the spare to report this about the lost master.
	see := func(what, obstacle string, lost string) {
		t.Helper()
		if s.check(t.Context()) {
			t.Fatalf("%s: it is a member", what)
		}
		if now := s.reported.Load(); now.Lost != lost || !strings.Contains(now.Against, obstacle) || (obstacle == "") != (now.Against == "") || now.Why != "" {
			t.Errorf("%s: it tells %+v", what, *now)
		}
	}
	see("all is well", "", "")
	members[1].Reachable, members[1].LeaderID = false, ""
	see("m2 is missed for a minute", "", "m2")
	missed = 7200
	see("there is no proof", "no backup", "m2")
	at := time.Now().UTC()
	backups.Proven = "prod-1a2b3c4d-" + at.Format("20060102T150405Z") + "-r7.tar.zst.age"
	backups.Destinations = []ledger.Destination{{URL: "s3://b", Newest: backups.Proven, Made: at, Master: "m2"}}
	busy = true
	see("somebody restarts", "in progress", "m2")
	busy = false
	if s.check(t.Context()) {
		t.Fatal("the command failed, and it is a member")
	}
	see("the command has failed", "the last attempt failed: no room at all", "m2")
	if _, err := os.Stat(replacingFile(l)); err == nil {
		t.Error("a place that was not taken is still being taken")
	}
	broken = nil
	time.Sleep(min(time.Until(s.pausedUntil), 2*time.Minute) - time.Millisecond) // the first check is just too early
	began := time.Now()
	if err := s.Run(t.Context()); !errors.Is(err, supervise.ErrExit) || time.Since(began) != 15*time.Second || replacing(l) != "" || IsSpare(c, l) {
		t.Errorf("Run = %v after %v, and it reports %+v; want a member after 15s", err, time.Since(began), *s.reported.Load())
	}
	if err := s.Run(t.Context()); !errors.Is(err, supervise.ErrExit) {
		t.Errorf("as a member, Run = %v, want that the agent exits", err)
	}
	if want := []string{"join --dry-run --allow-even --name m4", "join --in-place-of m2 --lost-for 1h0m0s", "join --in-place-of m2 --lost-for 1h0m0s"}; !slices.Equal(ran, want) {
		t.Errorf("ran %q, want %q", ran, want)
	}
	var results []string
	for _, e := range reported {
		results = append(results, e.Action+": "+e.Result)
	}
	if want := []string{"hold: ", "hold: ", "replace: begun", "replace: no room\nat all", "hold: ", "replace: begun", "replace: ok"}; !slices.Equal(results, want) {
		t.Errorf("events %q, want %q", results, want)
	}

	// If it was interrupted after it became a member, it continues.
	must.Do(t, os.WriteFile(replacingFile(l), []byte("m2\n"), 0o600))
	broken = errors.New("etcd does not start")
	if s.check(t.Context()) || replacing(l) != "m2" || !IsSpare(c, l) {
		t.Error("a command that was cut off is forgotten")
	}
}
