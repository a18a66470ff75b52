package pressure

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"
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
		proc := t.TempDir()
		if c.file != "" {
			if err := os.Mkdir(filepath.Join(proc, "pressure"), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(filepath.Join(proc, "pressure", "cpu"), []byte(c.file), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if err := cpu(proc); (err != nil) != c.busy {
			t.Errorf("%s: %v", c.what, err)
		}
	}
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
