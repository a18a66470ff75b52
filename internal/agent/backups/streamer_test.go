package backups

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/collect"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

func TestMain(m *testing.M) { etcdtest.VerifyTestMain(m) }

// What the masters have recorded becomes the same number in hactl status and in the metric.
func TestWhatWouldBeLost(t *testing.T) {
	const url = "s3://b"
	now := time.Now()
	ago := func(minutes time.Duration) time.Time { return now.Add(-minutes * time.Minute) }
	plan := config.Backup{To: []string{url}, Continuous: true, Every: time.Hour}
	keepsUp := ledger.Stream{URL: url, Master: "m1", Writer: "m1", Current: true, Lag: 1.5, Safe: ago(2)}
	with := func(change func(*ledger.Stream)) ledger.Stream { s := keepsUp; change(&s); return s }
	failing := ledger.Stream{URL: url, Master: "m2", At: now, Failed: &ledger.Failure{Since: ago(1), Error: "no route"}}
	ownFails, yielded := failing, failing
	ownFails.OwnDisk, yielded.Writer = true, "m1"
	gone := ownFails
	gone.At = ago(6)
	dead := with(func(s *ledger.Stream) { s.Writer = "" })
	for name, c := range map[string]struct {
		streams []ledger.Stream
		seconds float64
		says    string
	}{
		"it keeps up":                   {[]ledger.Stream{yielded, keepsUp}, 1.5, ""},
		"but not in m2's own directory": {[]ledger.Stream{ownFails, keepsUp}, 1.5, "m2: no route"},
		"m2 is long gone":               {[]ledger.Stream{gone, keepsUp}, 1.5, ""},
		"it has never begun":            {nil, 1800, "no master writes it"},
		"its writer has died":           {[]ledger.Stream{dead}, 120, "no master writes it"},
		"and the next one fails":        {[]ledger.Stream{dead, failing}, 120, "no route"},
		"it is slow":                    {[]ledger.Stream{with(func(s *ledger.Stream) { s.Current = false })}, 120, "does not keep up"},
		"it lacks a full backup":        {[]ledger.Stream{with(func(s *ledger.Stream) { s.Current, s.NoBase, s.Safe = false, true, time.Time{} })}, 1800, "waits for a full backup"},
		"it has begun a new chain":      {[]ledger.Stream{with(func(s *ledger.Stream) { s.Broke = &ledger.Failure{Since: ago(5), Error: "compacted"} })}, 1.5, "new chain 5m ago"},
		"that was a long time ago":      {[]ledger.Stream{with(func(s *ledger.Stream) { s.Broke = &ledger.Failure{Since: ago(61)} })}, 1.5, ""},
		"another destination is fine":   {[]ledger.Stream{with(func(s *ledger.Stream) { s.URL = "s3://c" })}, 1800, "no master writes it"},
	} {
		state := ledger.State{Destinations: []ledger.Destination{{URL: url, Made: ago(30), Revision: 1}}, Streams: c.streams}
		s, registry := &Streamer{Plan: plan}, prometheus.NewRegistry()
		s.state.Store(&state)
		registry.MustRegister(s)
		families := must.Get(registry.Gather())(t)
		if got := families[0].GetMetric()[0].GetGauge().GetValue(); got < c.seconds || got > c.seconds+time.Since(now).Seconds() {
			t.Errorf("%s: %v seconds are unsaved, want %v", name, got, c.seconds)
		}
		var said string
		for _, r := range status.BackupTroubles(collect.BackupsOf(plan, state), now) {
			said += r.Text
		}
		if !strings.Contains(said, c.says) || c.says == "" && said != "" {
			t.Errorf("%s: status says %q, want %q", name, said, c.says)
		}
	}
}

func TestAStreamThatEndsIsAFailure(t *testing.T) {
	killed := errors.New("killed")
	s := &Streamer{Env: part.Env{Self: config.Master{Name: "m1"}, Logger: logging.Discard()}, Hactl: func(_ context.Context, args ...string) ([]byte, error) {
		if want := []string{"backup", "stream", "--name", "m1"}; !slices.Equal(args, want) {
			t.Errorf("it runs %q", args)
		}
		return nil, killed
	}}
	if err := s.Run(t.Context()); !errors.Is(err, killed) {
		t.Error(err)
	}
}

// It reads what a backup reads, but at the usual priority.
func TestTheStreamsUnit(t *testing.T) {
	save, err := properties(config.Default(), layout.Layout{})("/usr/bin/hactl", []string{"backup", "save"})
	stream, err2 := properties(config.Default(), layout.Layout{})("/usr/bin/hactl", []string{"backup", "stream"})
	if want := slices.DeleteFunc(save, func(p string) bool { return p == "--property=Nice=19" }); err != nil || err2 != nil || !slices.Equal(stream, want) {
		t.Errorf("got %q\nwant %q: %v, %v", stream, want, err, err2)
	}
}

func TestAMissingEndFailsTheTestRestore(t *testing.T) {
	const name = "prod-0123abcd-20261229T120000Z-r10.tar.zst.age"
	all := ledger.Streams{All: []ledger.Stream{
		{URL: "s3://b/", ID: "0123abcd", Master: "m2", Revision: 50},
		{URL: "dir:///b", ID: "0123abcd", Master: "m1", OwnDisk: true, Revision: 40}, {URL: "dir:///b", ID: "0123abcd", Master: "m2", OwnDisk: true, Revision: 60},
		{URL: "s3://c", ID: "ffffffff", Master: "m2", Revision: 70},
	}}
	for destination, least := range map[string]int64{"s3://b/": 50, "dir:///b": 40, "s3://c": 0} {
		if checkTruncation(all, "m1", destination+"/"+name, least) != nil || least > 0 && checkTruncation(all, "m1", destination+"/"+name, least-1) == nil {
			t.Errorf("%s must reach exactly revision %d", destination, least)
		}
	}
}

// A spare waits for a proven backup, so a damaged piece must not hide an intact one.
func TestADamagedChainLeavesTheBackupProven(t *testing.T) {
	book, _ := newLedger(t)
	b := &Scheduler{Ledger: book, Plan: config.Backup{Continuous: true}, Env: part.Env{Record: func(event.Event) {}}, Hactl: func(_ context.Context, args ...string) ([]byte, error) {
		if slices.Contains(args, "--to") {
			return nil, errors.New("a piece is damaged")
		}
		return []byte(`{"backup": "s3://b/full", "restored": {"apiServer": "v1"}}`), nil
	}}
	must.Do(t, b.testRestore(t.Context()))
	if s, err := book.State(t.Context()); err != nil || s.Proven != "full" || s.TestRestore.Error != "a piece is damaged" {
		t.Errorf("%+v, %v", s, err)
	}
}
