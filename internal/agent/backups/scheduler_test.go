package backups

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/base/pressure"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/status/collect"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

// newLedger returns an empty ledger, and a client of its etcd.
func newLedger(t *testing.T) (*ledger.Ledger, *clientv3.Client) {
	t.Helper()
	client := etcdtest.Shared(t).Client()
	return must.Get(ledger.New(client, make([]byte, 32), "prod"))(t), client
}

// A backup that another master makes is no failure. Only the reason says so, not the message.
func TestABusyBackupIsNoFailure(t *testing.T) {
	busy := exitcode.Errorf(exitcode.Refused, "%w", ledger.ErrBusy)
	for err, want := range map[error]int{busy.WithReason(exitcode.BackupBusy): 0, busy: 1} {
		events := 0
		b := &Scheduler{Hactl: func(context.Context, ...string) ([]byte, error) { return nil, err }, Env: part.Env{Record: func(event.Event) { events++ }}}
		if b.save(t.Context(), time.Time{}); events != want {
			t.Errorf("reason %q: %d events, want %d", exitcode.ReasonOf(err), events, want)
		}
	}
}

// The metrics show what is in the ledger, and nothing until it has been read.
func TestBackupMetrics(t *testing.T) {
	book, client := newLedger(t)
	registry := prometheus.NewRegistry()
	b := &Scheduler{Ledger: book, Env: part.Env{Layout: layout.Layout{Root: t.TempDir()}, Record: func(event.Event) {}, Logger: logging.Discard(), Registerer: registry}, Plan: config.Backup{To: []string{"dir:///b", "s3://b", "s3://c"}}, Member: client, Lost: func(context.Context) []string { return nil }}
	b.Plan.Every, b.Plan.Rehearse = time.Hour, config.RehearseNever
	if families, err := registry.Gather(); err != nil || len(families) > 0 {
		t.Errorf("before anybody was asked: %v, %v", families, err)
	}
	made, broken := time.Now().Add(-time.Minute).Truncate(time.Second), &ledger.Failure{Since: time.Now()}
	for _, c := range []struct {
		change                           func(*ledger.State)
		made, failing, unpruned, trouble float64
	}{
		{func(s *ledger.State) { s.Tried = time.Now() }, 0, 0, 0, 0},
		{func(s *ledger.State) {
			s.Destinations = []ledger.Destination{{URL: "dir:///b", Made: made, Revision: 1, Unpruned: broken}, {URL: "s3://b", Failed: broken}, {URL: "s3://c"}}
		}, float64(made.Unix()), 1, 1, 0},
		{func(s *ledger.State) { s.Failed, s.TestRestore = broken, &ledger.TestRestore{Error: "damaged"} }, float64(made.Unix()), 3, 1, 1},
	} {
		must.Do(t, errors.Join(book.Update(t.Context(), c.change), b.check(t.Context())))
		got := map[string]float64{}
		families := must.Get(registry.Gather())(t)
		for _, f := range families {
			got[f.GetName()] = f.GetMetric()[0].GetGauge().GetValue()
		}
		if want := (map[string]float64{
			"hactl_backup_last_success_timestamp_seconds": c.made, "hactl_backup_interval_seconds": 3600, "hactl_backup_places_failing": c.failing,
			"hactl_backup_prune_failing": c.unpruned, "hactl_backup_rehearsal_failing": c.trouble,
		}); !maps.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}

// The agent beside etcd's leader lets the others go first. A failed test restore is remembered
// and reported.
func TestBackupsAreLookedAfter(t *testing.T) {
	book, client := newLedger(t)
	var ran []string
	damaged := errors.New("the backup is damaged")
	var told []event.Event
	b := &Scheduler{
		Ledger: book, Plan: config.Default().Etcd.Backup, Member: client,
		Hactl: func(_ context.Context, args ...string) ([]byte, error) {
			ran = append(ran, args[1])
			if args[1] == "verify" {
				return []byte(`{"backup": "s3://b/prod/new", "restored": {"keys": 7, "apiServer": "v1.36.3"}}`), damaged
			}
			return []byte(`{"places": [{"place": "dir:///b"}, {"place": "s3://b", "error": "s3://b: away", "hint": "look"}]}`), nil
		},
		Env:  part.Env{Self: config.Master{Name: "m1"}, Layout: layout.Layout{Root: t.TempDir()}, Record: func(e event.Event) { told = append(told, e) }, Logger: logging.Discard(), Registerer: prometheus.NewRegistry()},
		Lost: func(context.Context) []string { return nil },
	}
	check := func(change func(*ledger.State)) {
		t.Helper()
		must.Do(t, errors.Join(book.Update(t.Context(), change), b.check(t.Context())))
		b.background.Wait()
	}
	check(func(s *ledger.State) { s.Tried = time.Now().Add(-b.Plan.Every - 90*time.Second) })
	if len(ran) != 0 {
		t.Errorf("the leader's agent did not wait: %v", ran)
	}
	check(func(s *ledger.State) { s.Tried = time.Now().Add(-b.Plan.Every - 2*time.Minute) })
	busy := errors.New("the API server is not ready")
	b.Deferral.Busy, b.Deferral.Logger = func(context.Context) error { return busy }, b.Logger
	check(func(s *ledger.State) {
		s.Tried = time.Now()
		s.Destinations = []ledger.Destination{{URL: b.Plan.To[0], Made: time.Now().Add(-time.Hour), Master: "m1"}}
	})
	busy = nil
	if check(func(*ledger.State) {}); len(ran) != 1 {
		t.Errorf("a machine that was busy a moment ago ran %v", ran)
	}
	b.Deferral = pressure.Deferral{}
	check(func(*ledger.State) {})
	if len(ran) != 2 || ran[0] != "save" || ran[1] != "verify" || len(told) != 2 || !strings.Contains(told[0].Result, "s3://b: away") || told[1].Result != "the backup is damaged" {
		t.Errorf("ran %v, told %+v", ran, told)
	}
	if s, err := book.State(t.Context()); err != nil || s.TestRestore == nil || s.TestRestore.Error != "the backup is damaged" || s.Proven != "" || s.Began.IsZero() {
		t.Errorf("remembered: %+v, %v", s, err)
	}
	damaged = nil
	check(func(s *ledger.State) { s.TestRestore.At = time.Now().Add(-25 * time.Hour) })
	if s, err := book.State(t.Context()); err != nil || s.TestRestore.Error != "" || s.TestRestore.Keys != 7 || s.Proven != "new" {
		t.Errorf("after one that worked: %+v, %v", s, err)
	}
	check(func(*ledger.State) {})
	check(func(*ledger.State) {})
	var changes []string
	for _, e := range told {
		if e.Action == "warn" || e.Action == "end" {
			changes = append(changes, e.Action+" "+e.Reason)
		}
	}
	if want := []string{"warn backup-broken", "end backup-broken"}; !slices.Equal(changes, want) {
		t.Errorf("events %v, want %v, each once", changes, want)
	}
	// The master with the newest backup has a head start of two minutes, also if a spare waits.
	for age, want := range map[time.Duration]int{90 * time.Second: 0, 2 * time.Minute: 1} {
		for _, lost := range [][]string{nil, {"m3"}} {
			ran, b.neededSince, b.Lost = nil, time.Now().Add(-age), func(context.Context) []string { return lost }
			check(func(s *ledger.State) {
				s.Destinations, s.TestRestore = []ledger.Destination{{URL: b.Plan.To[0], Newest: "newer", Made: b.neededSince, Master: "m2"}}, nil
				if lost != nil {
					s.TestRestore = &ledger.TestRestore{At: time.Now()} // no regular one is due
				}
			})
			if len(ran) != want {
				t.Errorf("after %v, with %v lost: ran %v, want %d test restores", age, lost, ran, want)
			}
		}
	}
	must.Do(t, atomicfile.MkdirWrite(collect.OutsideFile(b.Layout), []byte(`{"why": "member 1 was removed"}`), 0o600, 0o700))
	left, old := filepath.Join(b.Layout.TestRestoreDir(), ".hactl-rehearsal-1"), time.Now().Add(-time.Hour)
	must.Do(t, errors.Join(os.MkdirAll(left, 0o700), os.Chtimes(left, old, old)))
	ran = nil
	check(func(s *ledger.State) { s.Tried = time.Time{} })
	if _, err := os.Stat(left); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("what a rehearsal left in clear is still there: %v", err)
	}
	if len(ran) != 0 {
		t.Errorf("a machine that is no longer a member did %v", ran)
	}
}

// A cluster that was just restored has no backup with its own id yet, and its ledger is older
// than the backup that it came from. Once it has made its own backups, it notices when they are
// gone.
func TestATestRestoreUsesTheAvailableBackup(t *testing.T) {
	book, client := newLedger(t)
	const first, second = "aaaaaaaa", "bbbbbbbb"
	own := must.Get(book.ID(t.Context()))(t)
	must.Get(client.Put(t.Context(), "/hactl/v1/backup/id-earlier", first+" "+second))(t)
	release, err := book.Lock(t.Context(), ledger.Saving) // a backup is made at the same time
	must.Do(t, err)
	defer release()
	gone := exitcode.Errorf(exitcode.Failed, "%w", backup.ErrNotFound).WithReason(exitcode.BackupNotFound)
	for name, c := range map[string]struct {
		noted, available string // ids: of the ledger's newest backup, and of the backups in the places
		none             error  // the command's error if it finds none
		want             string // the error
	}{
		"its own":                          {own, own, gone, ""},
		"restored":                         {second, second, gone, ""},
		"restored from the first of an id": {first, second, gone, ""},
		"restored twice":                   {first, first, gone, ""},
		"its own are gone":                 {own, second, gone, "no such backup"},
		"a place is away":                  {second, second, errors.New("no such backup\ns3://b: away"), "s3://b: away"},
		"killed, for lack of memory":       {own, own, nil, ""},
	} {
		b := &Scheduler{
			Ledger: book, Env: part.Env{Record: func(event.Event) {}},
			Hactl: func(_ context.Context, args ...string) ([]byte, error) {
				if c.none == nil && !slices.Contains(args, "--scratch") {
					return nil, &exec.ExitError{}
				}
				if owner, err := book.Owner(t.Context()); err != nil || !slices.ContainsFunc(owner.Wanted, func(name string) bool { return strings.Contains(name, c.noted) }) {
					t.Errorf("%s: the backup may be removed during its test: %+v, %v", name, owner, err)
				}
				if !slices.Contains(args, c.available) {
					return nil, c.none
				}
				return []byte(`{"backup": "s3://b/new", "restored": {"keys": 7, "apiServer": "v1.36.3"}}`), nil
			},
		}
		err := book.Update(t.Context(), func(s *ledger.State) {
			s.Destinations = []ledger.Destination{{Newest: "prod-" + c.noted + "-20261218T120000Z-r9.tar.zst.age", Made: time.Now(), Revision: 9}}
		})
		must.Do(t, errors.Join(err, b.testRestore(t.Context())))
		s, err := book.State(t.Context())
		if err != nil || (s.TestRestore.Error == "") != (c.want == "") || !strings.Contains(s.TestRestore.Error, c.want) {
			t.Errorf("%s: %+v, %v; want the error %q", name, s.TestRestore, err, c.want)
		}
	}
}

type etcdDown struct{ clientv3.KV }

func (etcdDown) Get(context.Context, string, ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	return nil, errors.New("etcd is down")
}

// The pause varies by a twentieth. Without etcd, the check only logs a line.
func TestBackupsAreCheckedAfterAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		book := must.Get(ledger.New(&clientv3.Client{KV: etcdDown{}}, make([]byte, 32), "prod"))(t)
		for d, want := range map[time.Duration]int{56 * time.Second: 0, 64 * time.Second: 1} {
			var log strings.Builder
			logger := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
			ctx, cancel := context.WithTimeout(t.Context(), d)
			err := (&Scheduler{Ledger: book, Env: part.Env{Layout: layout.Layout{Root: t.TempDir()}, Logger: logger}}).Run(ctx)
			cancel()
			if got := strings.Count(log.String(), "etcd is down"); err != nil || got != want {
				t.Errorf("%d checks in %v, want %d; %v", got, d, want, err)
			}
		}
	})
}
