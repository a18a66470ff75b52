package pressure

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/inject"
	"github.com/hactl/hactl/test/must"
)

func TestOverloaded(t *testing.T) {
	for _, c := range []struct {
		what, file string
		busy       bool
	}{
		{"busy", pressureOf(40), false},
		{"overloaded", pressureOf(95), true},
		{"a kernel without this information", "", false},
	} {
		if err := new(Meter).read(procWith(t, c.file), time.Now()); (err != nil) != c.busy {
			t.Errorf("%s: %v", c.what, err)
		}
	}
}

func TestInjectedPressure(t *testing.T) {
	for _, c := range []struct {
		injected string
		measured float64
		waits    bool
	}{
		{"", 95, true},
		{"", 40, false},
		{"pressure=0", 95, false},
		{"other=1,pressure=95", 40, true},
		{"backpressure=0", 95, true},
		{"pressure=none", 95, true},
	} {
		t.Setenv(inject.Variable, c.injected)
		proc := procWith(t, pressureOf(c.measured))
		if err := busy(proc); (err != nil) != c.waits {
			t.Errorf("%+v: %v", c, err)
		}
		if err := new(Meter).read(proc, time.Now()); (err != nil) != (c.measured > overloaded) {
			t.Errorf("%+v: the watchdog is told: %v", c, err)
		}
	}
}

// The kernel's average is still low in all of these.
func TestASuddenOverload(t *testing.T) {
	var m Meter
	now, total := time.Now(), time.Hour
	for i, c := range []struct {
		after, waited time.Duration
		busy          bool
	}{
		{0, 0, false},
		{2 * time.Second, 1900 * time.Millisecond, true},
		{2 * time.Second, time.Second, false},
		{time.Millisecond, time.Millisecond, false},
		{time.Hour, time.Hour, false},
	} {
		now, total = now.Add(c.after), total+c.waited
		file := fmt.Sprintf("some avg10=20.00 avg60=1.00 avg300=1.00 total=%d\n", total.Microseconds())
		if err := m.read(procWith(t, file), now); (err != nil) != c.busy {
			t.Errorf("reading %d: %v", i, err)
		}
	}
}

func TestWithoutPressureStallInformation(t *testing.T) {
	var m Meter
	now := time.Now()
	for i, c := range []struct {
		load   float64
		stolen int // ticks of both CPUs since the boot
		idle   int // likewise, and as many again waiting for a disk
		busy   bool
	}{
		{4.1, 9000, 5000, true},
		{3.9, 9000, 5000, false},
		{4.1, 9000, 5100, true},
		{30, 9000, 5400, false}, // the load also counts tasks that hang on a disk or a file server
		{1, 9200, 5400, false},  // a tenth of ten seconds
		{1, 10200, 5400, true},  // half
	} {
		proc := procWith(t, "")
		stat := fmt.Sprintf("cpu  1 0 1 %d %d 0 0 %d 0 0\ncpu0 1 0 1 1 0 0 0 0 0 0\ncpu1 1 0 1 1 0 0 0 0 0 0\n", c.idle, c.idle, c.stolen)
		must.Do(t, errors.Join(os.WriteFile(filepath.Join(proc, "stat"), []byte(stat), 0o644),
			os.WriteFile(filepath.Join(proc, "loadavg"), fmt.Appendf(nil, "%.2f 0.00 0.00 1/100 7\n", c.load), 0o644)))
		now = now.Add(10 * time.Second)
		if err := m.read(proc, now); (err != nil) != c.busy {
			t.Errorf("reading %d: %v", i, err)
		}
	}
}

// procWith returns a /proc with that pressure/cpu, or without one.
func procWith(t *testing.T, file string) string {
	t.Helper()
	proc := t.TempDir()
	if file == "" {
		return proc
	}
	must.Do(t, errors.Join(os.Mkdir(filepath.Join(proc, "pressure"), 0o755), os.WriteFile(filepath.Join(proc, "pressure", "cpu"), []byte(file), 0o644)))
	return proc
}

func pressureOf(percent float64) string {
	return fmt.Sprintf("some avg10=%.2f avg60=1.00 avg300=1.00 total=1\nfull avg10=0.00 avg60=0.00 avg300=0.00 total=0\n", percent)
}

// A restart waits for a busy machine, but not forever.
func TestPostpone(t *testing.T) {
	busy := fmt.Errorf("busy")
	for _, c := range []struct {
		waited time.Duration
		busy   error
		waits  bool
	}{
		{0, nil, false},
		{0, busy, true},
		{quietWithin - time.Second, busy, true},
		{quietWithin, busy, false},
	} {
		if err := postpone(c.waited, c.busy); (err != nil) != c.waits {
			t.Errorf("after %v, busy: %v: %v", c.waited, c.busy, err)
		}
	}
}
