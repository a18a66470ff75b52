package apply

import (
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/test/must"
)

// The input stays open, as it does when a connection is lost without a word. This timeout expires at once.
func TestSilenceEndsAWorkspace(t *testing.T) {
	m, parent := fakePrograms(t, map[string]string{"timeout": "exit 124"}), t.TempDir()
	d := m.begin(t.Context(), shell("workspace", parent)...)
	must.Get(io.ReadAll(d))(t)
	if left, err := os.ReadDir(parent); errors.Join(err, d.Close()) != nil || len(left) > 0 {
		t.Errorf("%v, %v, %v", left, err, d.Close())
	}
}

// A heartbeat must be a line that is not empty for a workspace, and white space for JSON.
func TestADialogIsNeverSilentForAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		echo := hostFunc(func(c remote.Command) error { _, err := io.Copy(c.Stdout, c.Stdin); return err })
		d := machine{host: echo}.begin(t.Context())
		defer d.Close()
		for range 3 {
			began := time.Now()
			if line, err := d.ReadString('\n'); err != nil || line == "\n" || strings.TrimSpace(line) != "" || time.Since(began) >= time.Minute {
				t.Errorf("%q, %v after %v", line, err, time.Since(began))
			}
		}
	})
}
