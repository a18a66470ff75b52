package converge

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hactl/hactl/internal/kube/binaries"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/test/must"
)

// putKubernetes writes programs that report this version.
func putKubernetes(t *testing.T, dir, version string) {
	t.Helper()
	for _, name := range binaries.Names() {
		must.Do(t, errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\necho Kubernetes "+version+"\n"), 0o755)))
	}
}

// A new machine takes Kubernetes from the package. Once it is a master, a newer package changes
// nothing, and a version that was fetched and configured restarts the API server.
func TestAMasterRunsFromItsVersionsDirectory(t *testing.T) {
	r := duringBootstrap(t, nil, 1)
	l, dir := r.Layout, r.Layout.Under("/opt/hactl/kube")
	r.Cluster.Kubernetes.BinDir, r.order = dir, []string{apiServerUnit}
	for _, step := range []struct {
		put, in, configured, runs string
		restarts                  bool
	}{
		{"v1.36.3", l.Under(binaries.Packaged), "v1.36.3", "v1.36.3", true},
		{"v1.37.0", l.Under(binaries.Packaged), "v1.37.0", "v1.36.3", false},
		{"v1.37.0", binaries.Kept(dir, "v1.37.0"), "v1.36.3", "v1.36.3", false},
		{"v1.37.0", binaries.Kept(dir, "v1.37.0"), "v1.37.0", "v1.37.0", true},
	} {
		putKubernetes(t, step.in, step.put)
		r.Cluster.Kubernetes.Version, r.Journal.Restart = step.configured, nil
		must.Do(t, r.pinKubernetes(t.Context()))
		if !binaries.Uses(dir, step.runs, "kube-apiserver") || binaries.Look(t.Context(), dir).Version() != step.runs || slices.Contains(r.Journal.Restart, apiServerUnit) != step.restarts {
			t.Errorf("%+v: it has %+v, and restarts %v", step, binaries.Look(t.Context(), dir), r.Journal.Restart)
		}
		r.SetPhase(rendezvous.Member)
	}
}

// localInstaller renders, as the API server's unit, the file to which its program leads.
type localInstaller struct{ fakeHost }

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
	host := &localInstaller{}
	m := duringBootstrap(t, host, 2)
	k := &m.Cluster.Kubernetes
	k.BinDir = m.Layout.Under("/opt/hactl/kube")
	putKubernetes(t, m.Layout.Under(binaries.Packaged), k.Version)
	_, err := m.units(t.Context())
	if got := string(host.files[apiServerUnit]); err != nil || filepath.Dir(got) != binaries.Kept(k.BinDir, k.Version) {
		t.Errorf("the unit is for %q: %v", got, err)
	}
}
