//go:build systemd

package systemd

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"

	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/unitstest"
)

// prefixed gives the units of one test unique names on a shared host.
type prefixed struct {
	*Manager
	prefix string
}

func (p prefixed) Units(ctx context.Context) ([]units.State, error) {
	states, err := p.Manager.Units(ctx)
	for i := range states {
		states[i].Name = strings.TrimPrefix(states[i].Name, p.prefix)
	}
	return states, err
}

func (p prefixed) Start(ctx context.Context, u string) error { return p.Manager.Start(ctx, p.prefix+u) }
func (p prefixed) Stop(ctx context.Context, u string) error  { return p.Manager.Stop(ctx, p.prefix+u) }
func (p prefixed) Restart(ctx context.Context, u string, force bool) error {
	return p.Manager.Restart(ctx, p.prefix+u, force)
}
func (p prefixed) Signal(ctx context.Context, u string, sig syscall.Signal) error {
	return p.Manager.Signal(ctx, p.prefix+u, sig)
}

// tests counts the managers in this process, so that no unit name is used twice.
var tests atomic.Int32

// TestManagerIsAManager adds units to the systemd of the machine on which it runs. Compile it
// with -tags systemd, and run it as root on a host of the lab.
func TestManagerIsAManager(t *testing.T) {
	unitstest.Run(t, func(t *testing.T, units []units.Unit) units.Manager {
		p := prefixed{prefix: fmt.Sprintf("hactltest-%x-%d-", time.Now().UnixNano(), tests.Add(1))}
		var names []string
		for _, u := range units {
			names = append(names, p.prefix+u.Name)
		}
		m := must.Get(New(Config{Units: names, Logger: slog.New(slog.NewTextHandler(t.Output(), nil))}))(t)
		p.Manager = m
		ctx, cancel := context.WithCancel(context.Background())
		done := make(chan struct{})
		go func() { defer close(done); _ = m.Run(ctx) }()
		t.Cleanup(func() { cancel(); <-done; m.Close() })
		install(t, m, p.prefix, units)
		return p
	})
}

// install writes and starts the units, and removes them at the end.
func install(t *testing.T, m *Manager, prefix string, units []units.Unit) {
	t.Helper()
	conn := must.Get(m.bus(t.Context()))(t)
	var files []string
	target := "[Unit]\n"
	for _, u := range units {
		u.Name = prefix + u.Name
		for i, a := range u.After {
			u.After = append([]string(nil), u.After...)
			u.After[i] = prefix + a
		}
		b := must.Get(Render(u, Sandbox{ReadWrite: []string{filepath.Dir(u.LogFile)}}, Options{}))(t)
		f := filepath.Join("/run/systemd/system", FileName(u.Name))
		must.Do(t, os.WriteFile(f, b, 0o644))
		files = append(files, f)
		target += "Wants=" + FileName(u.Name) + "\n"
	}
	f := filepath.Join("/run/systemd/system", prefix+"all.target")
	must.Do(t, os.WriteFile(f, []byte(target), 0o644))
	files = append(files, f)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		for _, u := range units {
			_ = conn.KillUnitWithTarget(ctx, FileName(prefix+u.Name), dbus.All, int32(syscall.SIGKILL))
			if err := m.Stop(ctx, prefix+u.Name); err != nil {
				t.Error(err)
			}
		}
		for _, f := range files {
			_ = os.Remove(f)
		}
	})
	// There is no reload, here or at the end. systemd finds new unit files by itself, and if a
	// reload happens between two processes of another test's unit, systemd counts that restart
	// twice. All units start in one transaction, like at boot, because After only affects units
	// that start together.
	must.Get(conn.StartUnitContext(t.Context(), prefix+"all.target", "replace", nil))(t)
}
