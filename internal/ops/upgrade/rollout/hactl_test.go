package rollout

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/unitwatch"
	"github.com/hactl/hactl/internal/ops/upgrade"
	"github.com/hactl/hactl/internal/ops/upgrade/artifacts"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/test/must"
)

const oldHactl, youngHactl = "v0.1.0+aaaaaaaaaaaa", "v0.2.0+bbbbbbbbbbbb"

// ownPrograms puts scripts into dir that report a version of hactl.
func ownPrograms(t *testing.T, dir, version string) {
	t.Helper()
	must.Do(t, os.MkdirAll(dir, 0o755))
	release, commit, _ := strings.Cut(version, "+")
	for _, name := range artifacts.HactlBinaries() {
		text := fmt.Sprintf("#!/bin/sh\necho '{\"version\": %q, \"commit\": %q}'\n", release, commit)
		must.Do(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o755))
	}
}

// hactlHost is m2, whose binaries are in a directory. It can get the new ones from m1.
type hactlHost struct {
	hactlWork
	*memory
	runs   string               // what its units run since the last bootstrap
	broken string               // a version whose agent does not answer
	giver  artifacts.HactlStore // m1's
	calls  []string
}

func newHactlHost(t *testing.T) (*hactlHost, runner) {
	t.Helper()
	m1 := artifacts.HactlStore{Dir: t.TempDir()}
	ownPrograms(t, m1.Path(youngHactl), youngHactl)
	mux := http.NewServeMux()
	for pattern, h := range artifacts.Handlers(layout.Layout{Root: t.TempDir()}, t.TempDir(), m1) {
		mux.Handle(pattern, h)
	}
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	r := upgrade.NewHactl(oldHactl, youngHactl, []string{"m2"}, map[string]string{"m2": oldHactl})
	r.Began = time.Now()
	var err error
	if r.Sums, err = m1.Sums(youngHactl); err != nil {
		t.Fatal(err)
	}
	h := &hactlHost{memory: &memory{r}, runs: oldHactl, giver: m1}
	in, running := t.TempDir(), t.TempDir()
	ownPrograms(t, in, oldHactl)
	h.hactlWork = hactlWork{
		In: in,
		Store: artifacts.HactlStore{Dir: filepath.Join(t.TempDir(), "programs"), Others: artifacts.Peers{
			"m1": func(_ context.Context, path string) (io.ReadCloser, error) {
				resp, err := http.Get(server.URL + path)
				if err == nil && resp.StatusCode != http.StatusOK {
					err = errors.Join(errors.New(resp.Status), resp.Body.Close())
				}
				if err != nil {
					return nil, err
				}
				return resp.Body, nil
			},
		}},
		Running: func(context.Context) (map[string]string, error) {
			ownPrograms(t, running, h.runs)
			return map[string]string{"hactl": filepath.Join(running, "hactl"), "podmaster": filepath.Join(running, "podmaster")}, nil
		},
		Try: func(context.Context, string) error { return nil },
		Bootstrap: func(ctx context.Context, file string) (err error) {
			h.runs, err = artifacts.HactlVersion(ctx, file)
			h.calls = append(h.calls, h.runs)
			return err
		},
		Verify: func(_ context.Context, version string) error {
			if h.runs != version || version == h.broken {
				return errors.New("the agent does not answer")
			}
			return nil
		},
	}
	return h, runner{
		Name: "m2", Store: h.memory, Program: upgrade.ProgramHactl, Work: h.hactlWork, Say: t.Logf, Record: func(event.Event) {}, Journaled: func(string, string) {},
		Healthy: func(context.Context, upgrade.Record, upgrade.Part) error { return nil },
	}
}

func TestHactlUpAndBack(t *testing.T) {
	h, host := newHactlHost(t)
	if err := host.Run(t.Context()); err != nil || h.runs != youngHactl || h.UnderWay() || h.Failed != nil {
		t.Fatalf("%v: it runs %s: %+v", err, h.runs, h.Record)
	}
	h.Record = undo(t, h.Record)
	if err := host.Run(t.Context()); err != nil || h.runs != oldHactl || h.UnderWay() || h.Failed != nil {
		t.Errorf("back: %v: it runs %s: %+v", err, h.runs, h.Record)
	}
	if want := []string{youngHactl, oldHactl}; !slices.Equal(h.calls, want) {
		t.Errorf("bootstraps %q, want %q", h.calls, want)
	}
}

// The backup was made during an upgrade, and no master has the other version.
func TestAnUpgradeEndsOnNewDisks(t *testing.T) {
	for _, installed := range []string{oldHactl, youngHactl} {
		h, host := newHactlHost(t)
		must.Do(t, os.RemoveAll(h.giver.Dir))
		h.runs, h.Masters = installed, []upgrade.Master{{Name: "m2"}}
		if installed == oldHactl {
			h.Record = undo(t, h.Record)
		}
		if err := host.Run(t.Context()); err != nil || h.runs != installed || h.UnderWay() || h.Failed != nil {
			t.Errorf("with %s: %v: it runs %s: %+v", installed, err, h.runs, h.Failed)
		}
	}
}

func TestAHactlThatDoesNotWorkIsPutBack(t *testing.T) {
	h, host := newHactlHost(t)
	h.broken = youngHactl
	if err := host.Run(t.Context()); err != nil || h.Failed == nil || !h.Failed.RolledBack || h.runs != oldHactl {
		t.Errorf("%v: it runs %s: %+v", err, h.runs, h.Failed)
	}
	// A program with the wrong checksum is rejected, too.
	h, host = newHactlHost(t)
	h.Sums["podmaster"] = "of another"
	if err := host.Run(t.Context()); err != nil || h.Failed == nil || !strings.Contains(h.Failed.Why, "checksum") || len(h.calls) > 0 {
		t.Errorf("another program: %v, %+v, %q", err, h.Failed, h.calls)
	}
}

// If a package manager has installed hactl, it also installs the package of an upgrade. Without a
// package, or if the package manager fails, the binaries are replaced anyway.
func TestThePackageManagerHearsOfIt(t *testing.T) {
	bin := t.TempDir() // with fakes of Debian's commands
	installed := filepath.Join(bin, "installed")
	for name, script := range map[string]string{"dpkg-query": "true", "apt-get": `for file; do :; done; echo "$file" >>` + installed} {
		must.Do(t, os.WriteFile(filepath.Join(bin, name), []byte("#!/bin/sh\n"+script+"\n"), 0o755))
	}
	t.Setenv("PATH", bin)
	for _, c := range []struct {
		name, sum string
		want      string // what was installed, in m2's store
		fails     string
	}{
		{"with the package", "", youngHactl + "/hactl.deb", ""},
		{"without", "none", "", ""},
		{"with another package", "wrong", "", "checksum"},
	} {
		h, host := newHactlHost(t)
		file := must.WriteFile(t, filepath.Join(t.TempDir(), "hactl_0.2.0_amd64.deb"), "a package")
		sum := must.Get(h.giver.KeepPackage(youngHactl, "hactl.deb", file))(t)
		if h.Packages = map[string]string{"hactl.deb": sum}; c.sum == "none" {
			h.Packages = nil
		} else if c.sum != "" {
			h.Packages["hactl.deb"] = c.sum
		}
		h.Manager, h.Say = artifacts.PackageManagerOf(t.Context(), "/usr/libexec/hactl/hactl"), t.Logf
		host.Work = h.hactlWork
		must.Do(t, host.Run(t.Context()))
		if c.fails != "" {
			if h.Failed == nil || !strings.Contains(h.Failed.Why, c.fails) || h.runs != oldHactl {
				t.Errorf("%s: it runs %s: %+v", c.name, h.runs, h.Failed)
			}
		} else if h.Failed != nil || h.runs != youngHactl {
			t.Errorf("%s: it runs %s: %+v", c.name, h.runs, h.Failed)
		}
		said, err := os.ReadFile(installed)
		if c.want != "" {
			c.want = filepath.Join(h.Store.Dir, c.want) + "\n"
		} else if os.IsNotExist(err) {
			err = nil
		}
		if err != nil || string(said) != c.want {
			t.Errorf("%s: installed %q, want %q (%v)", c.name, said, c.want, err)
		}
		_ = os.Remove(installed)
	}
}

func TestAMasterWithoutSingletonsRunsNoPodmaster(t *testing.T) {
	m := &host{cluster: config.Default()}
	if m.podmasterUnit() == "" {
		t.Error("an ordinary master runs none")
	}
	if m.cluster.Singletons = nil; m.podmasterUnit() != "" {
		t.Errorf("it runs %s", m.podmasterUnit())
	}
}

func TestAnAgentThatKeepsFailingEndsTheWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), changeTimeout)
		defer cancel()
		state := units.State{LastExit: "exit status 1"}
		watch := &unitwatch.Watcher{Say: t.Logf, State: func(context.Context, string) (units.State, error) {
			state.Restarts++
			return state, nil
		}}
		m := &host{Options: Options{Layout: layout.Layout{Root: t.TempDir()}}, cluster: &config.Cluster{}} // without keys, it asks nobody
		if err := m.awaitAgent(ctx, watch, youngHactl); ctx.Err() != nil || !strings.Contains(fmt.Sprint(err), "hactl-agent keeps failing") {
			t.Error(err, ctx.Err())
		}
	})
}
