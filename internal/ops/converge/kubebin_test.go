package converge

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/binaries"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/test/must"
)

// A new machine takes Kubernetes from the package. Once it is a master, a newer package changes
// nothing, and a version that was fetched and configured restarts the API server.
func TestAMasterRunsFromItsVersionsDirectory(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	r := New(Config{Layout: l, Progress: io.Discard})
	r.Cluster, r.order = config.Default(), []string{apiServerUnit}
	dir := l.Under("/opt/hactl/kube")
	r.Cluster.Kubernetes.BinDir = dir
	if err := l.MkdirAll(); err != nil {
		t.Fatal(err)
	}
	must.Get(r.OpenJournal(journal.CommandBootstrap))(t)
	defer r.Journal.Close()
	for _, step := range []struct {
		put, in, configured, runs string
		restarts                  bool
	}{
		{"v1.36.3", l.Under(binaries.Packaged), "v1.36.3", "v1.36.3", true},
		{"v1.37.0", l.Under(binaries.Packaged), "v1.37.0", "v1.36.3", false},
		{"v1.37.0", binaries.Kept(dir, "v1.37.0"), "v1.36.3", "v1.36.3", false},
		{"v1.37.0", binaries.Kept(dir, "v1.37.0"), "v1.37.0", "v1.37.0", true},
	} {
		for _, name := range binaries.Names() {
			if err := errors.Join(os.MkdirAll(step.in, 0o755), os.WriteFile(filepath.Join(step.in, name), []byte("#!/bin/sh\necho Kubernetes "+step.put+"\n"), 0o755)); err != nil {
				t.Fatal(err)
			}
		}
		r.Cluster.Kubernetes.Version, r.Journal.Restart = step.configured, nil
		if err := r.pinKubernetes(t.Context()); err != nil {
			t.Fatal(err)
		}
		if !binaries.Uses(dir, step.runs, "kube-apiserver") || binaries.Look(t.Context(), dir).Version() != step.runs || slices.Contains(r.Journal.Restart, apiServerUnit) != step.restarts {
			t.Errorf("%+v: it has %+v, and restarts %v", step, binaries.Look(t.Context(), dir), r.Journal.Restart)
		}
		r.SetPhase(rendezvous.Member)
	}
}

// localInstaller renders, as the API server's unit, the file to which its program leads.
type localInstaller struct{ installer }

func (*localInstaller) Render(_ context.Context, p units.Plan) ([]units.File, error) {
	for _, u := range p.Services {
		if u.Name == "kube-apiserver" {
			program, _ := filepath.EvalSymlinks(u.Exec[0]) // empty if there is none yet
			return []units.File{{Name: apiServerUnit, Text: []byte(program)}}, nil
		}
	}
	return nil, nil
}

// A strict umask may have closed the version's directory, and then the unit must start its program in another way.
func TestUnitsAreRenderedForThePinnedProgram(t *testing.T) {
	l, host := layout.Layout{Root: t.TempDir()}, &localInstaller{}
	m := New(Config{Layout: l, Progress: io.Discard})
	m.Cluster, m.Host, m.Hactl, m.Podmaster = testCluster(), host, "/usr/bin/hactl", "/usr/bin/podmaster"
	k, packaged := &m.Cluster.Kubernetes, l.Under(binaries.Packaged)
	m.Self, k.BinDir = m.Cluster.Masters[0], l.Under("/opt/hactl/kube")
	err := errors.Join(l.MkdirAll(), os.MkdirAll(packaged, 0o755))
	for _, name := range binaries.Names() {
		err = errors.Join(err, os.WriteFile(filepath.Join(packaged, name), []byte("#!/bin/sh\necho Kubernetes "+k.Version+"\n"), 0o755))
	}
	if err != nil {
		t.Fatal(err)
	}
	m.Journal, _ = open(t, l, journal.CommandBootstrap)
	_, err = m.units(t.Context())
	if got := string(host.files[apiServerUnit]); err != nil || filepath.Dir(got) != binaries.Kept(k.BinDir, k.Version) {
		t.Errorf("the unit is for %q: %v", got, err)
	}
}
