package artifacts

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/binaries"
	"github.com/hactl/hactl/test/must"
)

const old, young = "v1.35.4", "v1.36.1"

// binaries puts scripts into dir that report a version.
func programs(t *testing.T, dir, version string) {
	t.Helper()
	for _, name := range binaries.Names() {
		write(t, filepath.Join(dir, name), "#!/bin/sh\necho Kubernetes "+version+"\n")
	}
}

// write writes a file that can be run.
func write(t *testing.T, path, text string) {
	t.Helper()
	must.Do(t, atomicfile.MkdirWrite(path, []byte(text), 0o755, 0o755))
}

// serve is the agent of a master whose binaries are in dir.
func serve(t *testing.T, dir string) *httptest.Server {
	mux := http.NewServeMux()
	for pattern, h := range Handlers(layout.Layout{Root: dir}, dir, HactlStore{}) {
		mux.Handle(pattern, h)
	}
	s := httptest.NewServer(mux)
	t.Cleanup(s.Close)
	return s
}

func kubeStore(t *testing.T, others map[string]string) KubeStore {
	t.Helper()
	l := KubeStore{Dir: t.TempDir(), Others: Peers{}}
	programs(t, l.Dir, old)
	l.Store = binaries.New(binaries.Config{})
	for name, dir := range others {
		s := serve(t, dir)
		l.Others[name] = func(_ context.Context, path string) (io.ReadCloser, error) {
			resp, err := http.Get(s.URL + path)
			if err != nil {
				return nil, err
			}
			if resp.StatusCode != http.StatusOK {
				return nil, errors.Join(errors.New(resp.Status), resp.Body.Close())
			}
			return resp.Body, nil
		}
	}
	return l
}

func TestGather(t *testing.T) {
	m2, m3 := t.TempDir(), t.TempDir()
	programs(t, binaries.Kept(m3, young), young)
	sums := must.Get(binaries.Sums(binaries.Kept(m3, young)))(t)
	programs(t, m2, "v1.34.3") // in use there
	l := kubeStore(t, map[string]string{"m2": m2, "m3": m3})
	must.Do(t, l.Gather(t.Context(), "v1.34.3", nil))
	for range 2 { // the second time they are there
		must.Do(t, l.Gather(t.Context(), old, nil))
		must.Do(t, l.Gather(t.Context(), young, sums))
	}
	if got := binaries.Versions(l.Dir); !slices.Equal(got, []string{"v1.34.3", old, young}) {
		t.Errorf("it keeps %v", got)
	}
	if got, err := binaries.Sums(binaries.Kept(l.Dir, young)); err != nil || got["kubectl"] != sums["kubectl"] {
		t.Errorf("%v, %v", got, err)
	}
	if left, err := filepath.Glob(filepath.Join(l.Dir, ".*")); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

// Binaries with a wrong checksum or version are rejected, and the old ones stay.
func TestOtherProgramsAreNotTaken(t *testing.T) {
	m2 := t.TempDir()
	programs(t, binaries.Kept(m2, young), young)
	sums := must.Get(binaries.Sums(binaries.Kept(m2, young)))(t)
	l := kubeStore(t, map[string]string{"m2": m2})
	write(t, filepath.Join(binaries.Kept(m2, young), "kubectl"), "#!/bin/sh\necho Kubernetes "+young+" # and more\n")
	if err := l.Gather(t.Context(), young, sums); err == nil || !strings.Contains(err.Error(), "m2: ") || !strings.Contains(err.Error(), "checksum") {
		t.Errorf("with another sum: %v", err)
	}
	programs(t, binaries.Kept(m2, "v1.37.0"), "v1.36.9")
	if err := l.Gather(t.Context(), "v1.37.0", nil); err == nil || !strings.Contains(err.Error(), "v1.36.9") {
		t.Errorf("with another version: %v", err)
	}
	if err := l.Gather(t.Context(), "v1.38.0", nil); err == nil || !strings.Contains(err.Error(), "hactl kube get v1.38.0 --to ") {
		t.Errorf("that nobody has: %v", err)
	}
}

// Only the binaries can be fetched.
func TestOnlyProgramsAreServed(t *testing.T) {
	dir := t.TempDir()
	programs(t, binaries.Kept(dir, young), young)
	write(t, filepath.Join(dir, "secret"), "x")
	write(t, filepath.Join(dir, young, "secret"), "x")
	s := serve(t, dir)
	for path, want := range map[string]int{
		PathKubernetes: 200, "/v1/programs/" + young + "/kubectl": 200, "/v1/programs/" + young + "/secret": 404, "/v1/programs/" + old + "/kubectl": 404,
		"/v1/programs/%2e%2e/kubectl": 404, "/v1/programs/v1.36.1%2f..%2f../secret": 404, "/v1/programs/" + young + "/..%2f..%2fsecret": 404,
	} {
		resp := must.Get(http.Get(s.URL + path))(t)
		if _ = resp.Body.Close(); resp.StatusCode != want {
			t.Errorf("%s: %s, want %d", path, resp.Status, want)
		}
	}
}
