package converge

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/backup/checkpoint"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/ops/local"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/test/must"
)

// The named units restart with the new binaries, one at a time, and the others keep running.
func TestRestartOfNamedUnits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sd := &fakeHost{}
		r := duringBootstrap(t, sd, 3)
		r.takeTurn = func(_ context.Context, unit string) (func(), error) {
			sd.calls = append(sd.calls, "turn of "+unit)
			return func() { sd.calls = append(sd.calls, "end of turn") }, nil
		}
		must.Do(t, r.restartLater([]string{"podmaster@a.service", "podmaster@b.service"}))
		must.Get(r.start(t.Context()))(t)
		want := []string{
			"turn of podmaster@a.service", "restart podmaster@a.service", "end of turn",
			"turn of podmaster@b.service", "restart podmaster@b.service", "end of turn", "start " + Target,
		}
		if !slices.Equal(sd.calls, want) || len(r.Journal.Restart) > 0 {
			t.Errorf("%q, want\n%q; to be restarted still: %v", sd.calls, want, r.Journal.Restart)
		}
	})
}

// A restart waits until a user's command on the same machine has ended, but not forever.
func TestRestartWaitsForOtherCommands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := layout.Layout{Root: t.TempDir()}
		r := New(Config{Layout: l})
		other, _, err := journal.Open(l, journal.CommandLeave)
		must.Do(t, err)
		short, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := r.awaitJournal(short); !errors.Is(err, steps.ErrLocked) {
			t.Errorf("after a minute: %v", err)
		}
		time.AfterFunc(time.Minute, other.Close)
		must.Do(t, r.awaitJournal(t.Context()))
		r.Journal.Close()
	})
}

// installedMaster returns the files of m1, which is a member.
func installedMaster(t *testing.T) layout.Layout {
	l := layout.Layout{Root: t.TempDir()}
	text := must.Get(config.Marshal(testCluster()))(t)
	must.Do(t, errors.Join(l.MkdirAll(), os.WriteFile(l.ConfigFile(), text, 0o600)))
	in := etcddata.NewIntent("test", m1, []etcddata.Peer{{Name: m1, URL: "https://127.0.0.1:2380"}})
	must.Do(t, etcddata.WriteIntent(l.State(), l.EtcdData(), in))
	return l
}

// The installed file may disable an add-on whose removal the user has refused, or was never asked about.
func TestARestartRemovesNoEssentialAddon(t *testing.T) {
	var mayDisable []string
	serve := func(m *Master) []steps.Step {
		return []steps.Step{{Name: journal.StepServe, Do: func(context.Context) (string, error) {
			err := m.confirmDisabling([]string{"dns"})
			mayDisable = m.mayDisable
			return "", err
		}}}
	}
	err := Run(t.Context(), Config{Layout: installedMaster(t), Name: m1, AllowEven: true, Host: &fakeHost{}}, serve)
	if err != nil || len(mayDisable) > 0 {
		t.Errorf("may disable %q: %v", mayDisable, err)
	}
}

// A master that has left its cluster meanwhile is not started again.
func TestNoRestartAfterLeave(t *testing.T) {
	l, sd := installedMaster(t), &fakeHost{}
	if err := local.CheckMaster(l, testCluster()); err != nil {
		t.Errorf("a master: %v", err)
	}
	must.Do(t, etcddata.MarkRemoved(l.State()))
	err := Run(t.Context(), Config{Layout: l, Name: m1, AllowEven: true, Host: sd}, Restarted("podmaster@a.service"))
	if _, begun := journal.Read(l); exitcode.Of(err) != exitcode.Refused || !errors.Is(begun, fs.ErrNotExist) || len(sd.calls) > 0 {
		t.Errorf("%v; the journal: %v; %q", err, begun, sd.calls)
	}
}

// An upgrade may have waited for a restore that has failed.
func TestNoRestartDuringARestore(t *testing.T) {
	l := installedMaster(t)
	must.Do(t, checkpoint.Begin(l, "", "prod-1"))
	err := Run(t.Context(), Config{Layout: l, Name: m1, AllowEven: true, Host: &fakeHost{}}, func(*Master) []steps.Step { return nil })
	if _, begun := journal.Read(l); exitcode.Of(err) != exitcode.Refused || !errors.Is(begun, fs.ErrNotExist) {
		t.Errorf("%v; the journal: %v", err, begun)
	}
}
