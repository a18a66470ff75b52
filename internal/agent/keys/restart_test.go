package keys

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/agent/etcdconn"
	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/process"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// podmasters are units that run a shell each.
type podmasters struct {
	units.Manager
	units     []units.State
	restarted []string
}

func (p *podmasters) Units(context.Context) ([]units.State, error) { return p.units, nil }

func (p *podmasters) Restart(_ context.Context, unit string, _ bool) error {
	p.restarted = append(p.restarted, unit)
	return nil
}

// After a file has changed, only programs that started before it are restarted: not those of the
// masters that stand by.
func TestSingletonsThatReadOldFiles(t *testing.T) {
	m := &podmasters{units: []units.State{{Name: "podmaster@stopped"}}}
	for name, script := range map[string]string{"holder": "sleep 60; :", "standby": "read x <&0", "other": "sleep 60; :"} {
		in, w, err := os.Pipe()
		must.Do(t, err)
		defer w.Close()
		defer in.Close()
		p := must.Get(process.Start(process.Config{Path: "/bin/sh", Args: []string{"-c", script}, Stdin: in}))(t)
		defer func() { _ = p.Kill(); p.Wait() }()
		m.units = append(m.units, units.State{Name: "podmaster@" + name, MainPID: p.PID()})
		if name == "standby" {
			continue
		}
		testwait.For(t, "the program of "+name, 30*time.Second, func() error {
			began, err := process.ChildStarted(p.PID())
			if err == nil && began.IsZero() {
				err = errors.New("it does not run")
			}
			return err
		})
	}
	r := &Rotations{Env: part.Env{Manager: m, Etcd: &etcdconn.Conn{}, Layout: layout.Layout{Root: t.TempDir()}}}
	file := filepath.Join(r.Layout.PKI(), "ca.crt")
	must.Do(t, errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, nil, 0o600)))
	for _, c := range []struct {
		changed time.Duration // ago
		want    []string
	}{{time.Hour, nil}, {0, []string{"podmaster@holder"}}} {
		at := time.Now().Add(-c.changed)
		must.Do(t, os.Chtimes(file, at, at))
		m.restarted = nil
		if err := r.restartStale(t.Context(), converge.Fresh{Singletons: []string{"stopped", "standby", "holder"}}, "ca.crt"); err != nil || !slices.Equal(m.restarted, c.want) {
			t.Errorf("changed %v ago: restarted %v, want %v; %v", c.changed, m.restarted, c.want, err)
		}
	}
}
