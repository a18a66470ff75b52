package logship

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/test/must"
)

// auditLog writes and rotates like the API server.
type auditLog struct {
	t       *testing.T
	path    string
	written []string
	backups []string
}

func newAuditLog(t *testing.T) *auditLog {
	return &auditLog{t: t, path: filepath.Join(t.TempDir(), "audit.log")}
}

func (a *auditLog) append(text string) {
	f, err := os.OpenFile(a.path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err == nil {
		_, err = f.WriteString(text)
	}
	must.Do(a.t, errors.Join(err, f.Close()))
}

// event returns the next line, with that much padding.
func (a *auditLog) event(padding int) string {
	text := fmt.Sprintf(`{"auditID":"%d","stageTimestamp":"2026-01-02T03:04:05.000006Z","x":"%s"}`, len(a.written), strings.Repeat("x", padding))
	a.written = append(a.written, text)
	return text + "\n"
}

func (a *auditLog) rotate() {
	a.append("")
	stamp := time.Date(2026, 1, 1, 0, 0, len(a.backups), 0, time.UTC).Format(backupTime)
	a.backups = append(a.backups, filepath.Join(filepath.Dir(a.path), "audit-"+stamp+".log"))
	must.Do(a.t, os.Rename(a.path, a.backups[len(a.backups)-1]))
}

// store keeps the lines that it is sent, unless it is down.
type store struct {
	down  bool
	lines []string
}

func (s *store) send(_ context.Context, otlp []byte) error {
	var req struct {
		ResourceLogs []struct {
			ScopeLogs []struct{ LogRecords []record }
		}
	}
	if s.down {
		return errors.New("down")
	}
	if err := json.Unmarshal(otlp, &req); err != nil {
		return err
	}
	for _, r := range req.ResourceLogs[0].ScopeLogs[0].LogRecords {
		s.lines = append(s.lines, r.Body.String)
	}
	return nil
}

func shipper(a *auditLog, to *store) *Shipper {
	return &Shipper{
		Master: "m1", Sources: []Source{Audit(a.path)}, Positions: filepath.Join(filepath.Dir(a.path), "positions.json"),
		Send: to.send, Report: func(error) {}, Logger: logging.Discard(),
	}
}

func drain(t *testing.T, s *Shipper, at map[string]string) {
	t.Helper()
	for behind := true; behind; {
		var err error
		if behind, err = s.round(t.Context(), at); err != nil {
			t.Fatal(err)
		}
	}
}

// arrivesOnce reports whether the store has each event once, in order, after random rotations and outages.
func arrivesOnce(t *testing.T, seed uint64, mutate func(*Shipper, *auditLog)) bool {
	r, a, to, at := rand.New(rand.NewPCG(seed, 0)), newAuditLog(t), &store{}, map[string]string{}
	s := shipper(a, to)
	mutate(s, a)
	a.append(a.event(0))
	drain(t, s, at)
	for range 100 {
		switch r.IntN(6) {
		case 0:
			a.rotate()
		case 1:
			to.down = !to.down
		case 2: // a read in the middle of a write
			text := a.event(r.IntN(8000))
			cut := r.IntN(len(text))
			a.append(text[:cut])
			_, _ = s.round(t.Context(), at)
			a.append(text[cut:])
		default:
			a.append(a.event(0))
		}
	}
	var many strings.Builder
	for range maxLines + 1 { // more than one batch
		many.WriteString(a.event(0))
	}
	a.append(many.String())
	to.down = false
	drain(t, s, at)
	return slices.Equal(to.lines, a.written)
}

func TestEachEventArrivesOnceThroughRotationsAndOutages(t *testing.T) {
	for seed := range uint64(5) {
		if !arrivesOnce(t, seed, func(*Shipper, *auditLog) {}) {
			t.Errorf("seed %d: events are lost or repeated", seed)
		}
	}
}

func TestShipperMutants(t *testing.T) {
	for name, mutate := range map[string]func(*Shipper, *auditLog){
		"the position advances without an answer": func(s *Shipper, _ *auditLog) {
			send := s.Send
			s.Send = func(ctx context.Context, otlp []byte) error { _ = send(ctx, otlp); return nil }
		},
		"rotated files are not read": func(s *Shipper, a *auditLog) {
			read := s.Sources[0].read
			s.Sources[0].read = func(ctx context.Context, from string, b *batch) error {
				for _, file := range a.backups {
					_ = os.Remove(file)
				}
				return read(ctx, from, b)
			}
		},
	} {
		if arrivesOnce(t, 0, mutate) {
			t.Errorf("not caught: %s", name)
		}
	}
}

func TestWhereTheAuditLogIsReadFrom(t *testing.T) {
	a, to, at := newAuditLog(t), &store{}, map[string]string{}
	s := shipper(a, to)
	drain(t, s, at) // there is no file yet
	a.append(a.event(0))
	a.rotate()
	a.append(a.event(0))
	drain(t, s, at)
	if !slices.Equal(to.lines, a.written[1:]) {
		t.Errorf("at first: %q, want only the current file", to.lines)
	}

	for range 2 {
		a.rotate()
		a.append(a.event(0))
	}
	policy := filepath.Join(filepath.Dir(a.path), "audit-policy.log")
	must.Do(t, errors.Join(os.Remove(a.backups[0]), os.Remove(a.backups[1]), os.WriteFile(policy, []byte("other\n"), 0o600)))
	drain(t, s, at)
	if !slices.Equal(to.lines, a.written[1:]) {
		t.Errorf("after its file was deleted: %q, want all that is left", to.lines)
	}

	// The file was rotated between opening it and listing the others.
	must.Do(t, os.Link(a.path, filepath.Join(filepath.Dir(a.path), "audit-2027-01-01T00-00-00.000.log")))
	a.append("\x00\x00damaged\n" + a.event(2*maxLine))
	to.lines = nil
	drain(t, s, at)
	if len(to.lines) != 2 || to.lines[0] != "\x00\x00damaged" || len(to.lines[1]) != maxLine+len("…") {
		t.Errorf("%d lines, want a damaged and a truncated one: %.40q", len(to.lines), to.lines)
	}
}

func TestARestartRepeatsNothingAndACrashLittle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, to := newAuditLog(t), &store{}
		s := shipper(a, to)
		// run ships one new event, and returns what a crash before the end would have left.
		run := func(d time.Duration) []byte {
			a.append(a.event(0))
			ctx, cancel := context.WithCancel(t.Context())
			go s.Run(ctx)
			time.Sleep(d)
			left, _ := os.ReadFile(s.Positions)
			cancel()
			synctest.Wait()
			return left
		}
		run(time.Second)
		left := run(saveEvery + pause)
		if now, _ := os.ReadFile(s.Positions); !slices.Equal(to.lines, a.written) || string(left) != string(now) {
			t.Errorf("got %q; saved %s while it ran, %s at the end", to.lines, left, now)
		}

		for _, damaged := range []string{"{", "null", `{"audit": "x -5"}`} {
			must.Do(t, os.WriteFile(s.Positions, []byte(damaged), 0o600))
			to.lines = nil
			if run(time.Second); !slices.Equal(to.lines, a.written) {
				t.Errorf("with the positions %s: %q", damaged, to.lines)
			}
		}
	})
}

func TestOneSourceDoesNotHoldUpAnother(t *testing.T) {
	a, to := newAuditLog(t), &store{}
	s := shipper(a, to)
	s.Sources = slices.Insert(s.Sources, 0, Source{"journal", func(context.Context, string, *batch) error { return errors.New("broken") }})
	a.append(a.event(0))
	if _, err := s.round(t.Context(), map[string]string{}); err == nil || err.Error() != "journal: broken" || len(to.lines) != 1 {
		t.Errorf("%v, %q", err, to.lines)
	}
}

const entries = `{"__CURSOR":"a","__REALTIME_TIMESTAMP":"1","MESSAGE":"sent before"}
{"__CURSOR":"b","__REALTIME_TIMESTAMP":"2","MESSAGE":"Started.","PRIORITY":"6","UNIT":"hactl-lb.service","_SYSTEMD_UNIT":"init.scope"}
{"__CURSOR":"c","__REALTIME_TIMESTAMP":"3","MESSAGE":[27,104,105],"PRIORITY":"3","SYSLOG_IDENTIFIER":"kernel"}
{"__CURSOR":"d","__REALTIME_TIMESTAMP":"4","MESSAGE":["one",[50]],"PRIORITY":null,"_SYSTEMD_UNIT":"x.service"}
`

func TestTheJournalsEntries(t *testing.T) {
	var b batch
	err := decodeJournal(strings.NewReader(entries), "a", &b)
	want := []line{
		{time.UnixMicro(2), "Started.", "hactl-lb.service", "info"}, {time.UnixMicro(3), "\x1bhi", "kernel", "err"}, {time.UnixMicro(4), "one", "x.service", ""},
	}
	if err != nil || !reflect.DeepEqual(b.lines, want) || b.end != "d" {
		t.Errorf("%v, %+v", err, b)
	}
	b = batch{}
	if err := decodeJournal(strings.NewReader(entries), "gone", &b); err != nil || len(b.lines) != 4 {
		t.Errorf("after the cursor's entry was deleted: %v, %+v", err, b)
	}
}

func FuzzTheJournalsEntries(f *testing.F) {
	f.Add(entries)
	f.Add(`{"__CURSOR":"a","__REALTIME_TIMESTAMP":"-1","MESSAGE":[255,0]}{"MESSAGE":[[[]]],"UNIT":[256]}`)
	f.Fuzz(func(t *testing.T, text string) {
		var b batch
		_ = decodeJournal(strings.NewReader(text), "", &b)
		if to := (&store{}); to.send(t.Context(), b.otlp("m1", "journal")) != nil || len(to.lines) != len(b.lines) {
			t.Errorf("%d lines became %s", len(b.lines), b.otlp("m1", "journal"))
		}
	})
}
