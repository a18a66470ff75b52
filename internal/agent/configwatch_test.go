package agent

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/agent/supervise"
	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/test/must"
)

func TestOnlyAGoodAndOtherConfigurationIsAChange(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	write := func(text string) {
		t.Helper()
		text = "apiVersion: hactl/v1alpha1\nkind: Cluster\nname: prod\nmasters:\n" + text
		must.Do(t, atomicfile.MkdirWrite(l.ConfigFile(), []byte(text), 0o644, 0o755))
	}
	const m1, m2 = "  - {name: m1, address: 10.0.0.1}\n", "  - {name: m2, address: 10.0.0.2}\n"
	write(m1)
	c := must.Get(config.Load(l))(t)
	text := must.Get(config.Marshal(c))(t)
	self, _ := c.MasterByName("m1")
	for _, s := range []struct {
		what, masters string
		want          bool
	}{
		{"the same", m1, false},
		{"the same, with a comment", "# here\n" + m1, false},
		{"half written", "  - {name: m1, add", false},
		{"without this master", m2, false},
		{"with another address", "  - {name: m1, address: 10.0.0.9}\n", false},
		{"with one more", m1 + m2, true},
	} {
		write(s.masters)
		if got := changed(text, c.Kubernetes.Version, l, self); got != s.want {
			t.Errorf("%s: changed = %v, want %v", s.what, got, s.want)
		}
	}
	if write(m1); !changed(text, "v1.35.4", l, self) {
		t.Error("the end of an emulation is no change")
	}
}

// deafSupervisor cannot restart the agent.
type deafSupervisor struct{ units.Manager }

func (deafSupervisor) Restart(context.Context, string, bool) error { return errors.New("no answer") }

// A changed configuration ends the whole agent: restarting this part alone would not load it.
func TestAChangedConfigurationEndsTheAgent(t *testing.T) {
	l, c := layout.Layout{Root: t.TempDir()}, config.Default()
	c.Name, c.Masters = "prod", []config.Master{{Name: "m1", Address: "10.0.0.1"}}
	text := "apiVersion: hactl/v1alpha1\nkind: Cluster\nname: other\nmasters: [{name: m1, address: 10.0.0.1}]\n"
	must.Do(t, atomicfile.MkdirWrite(l.ConfigFile(), []byte(text), 0o644, 0o755))
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		w := configWatch{Env: part.Env{Cluster: c, Self: c.Masters[0], Layout: l, Manager: deafSupervisor{}, Logger: logging.Discard()}}
		if err := w.Run(ctx); !errors.Is(err, supervise.ErrExit) {
			t.Errorf("Run = %v, want ErrExit", err)
		}
	})
}
