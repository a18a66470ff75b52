package binaries

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
)

// release returns the files of a release server with the binaries of one version.
func release(version, program string) map[string]http.HandlerFunc {
	files := map[string]http.HandlerFunc{}
	for _, name := range masterPrograms {
		path := "/" + version + "/bin/" + runtime.GOOS + "/" + runtime.GOARCH + "/" + name
		files[path], files[path+".sha512"] = text(program), text(sum512(program))
	}
	return files
}

// directory fills a directory with the binaries.
func directory(t *testing.T, dir, program string) string {
	t.Helper()
	for _, name := range masterPrograms {
		write(t, filepath.Join(dir, name), program, 0o755)
	}
	return dir
}

func TestGetDownloads(t *testing.T) {
	srv := fileServer(t, release("v1.2.3", script("Kubernetes v1.2.3")))
	s, out := newStore(t, Config{Name: "hactl", HTTP: srv.Client()})
	to := filepath.Join(t.TempDir(), "opt", "kube")
	version, err := s.Get(t.Context(), Request{Version: "1.2.3", From: srv.URL + "/", To: to})
	if err != nil || version != "v1.2.3" {
		t.Fatalf("got %q, %v", version, err)
	}
	if err := out.wants("hactl: downloading Kubernetes v1.2.3 from "+srv.URL+": kube-apiserver, ", "hactl: kubectl (4 of 4): downloaded, checksum verified"); err != nil {
		t.Error(err)
	}
	f := Look(t.Context(), to)
	if f.Version() != "v1.2.3" || len(f.Programs) != len(masterPrograms) {
		t.Errorf("%+v", f)
	}
	only(t, to)
}

// only expects the directory to contain nothing but the binaries.
func only(t *testing.T, dir string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil || len(entries) != len(masterPrograms) {
		t.Errorf("in %s: %v, %v", dir, entries, err)
	}
}

func TestGetCopies(t *testing.T) {
	program := script("Kubernetes v1.2.3")
	for _, place := range []string{"", "kubernetes/server/bin", "server/bin", "v1.2.3/bin/" + runtime.GOOS + "/" + runtime.GOARCH} {
		from := t.TempDir()
		dir := directory(t, filepath.Join(from, place), program)
		write(t, filepath.Join(dir, "kubectl.sha256"), sum256(program)+"  kubectl\n", 0o644)
		s, out := newStore(t, Config{})
		to := t.TempDir()
		version, err := s.Get(t.Context(), Request{Version: "v1.2.3", From: from, To: to})
		if err != nil || version != "v1.2.3" {
			t.Errorf("%s: got %q, %v", place, version, err)
			continue
		}
		if err := out.wants("kube-apiserver: copied from "+dir+", no checksum file", "kubectl: copied from "+dir+", checksum verified"); err != nil {
			t.Error(err)
		}
		only(t, to)
	}
}

// Whatever fails, the existing binaries stay, all with the same version, and no other files are
// left beside them.
func TestGetKeepsWhatIsThereWhenItFails(t *testing.T) {
	good := script("Kubernetes v1.2.3")
	for name, tc := range map[string]struct {
		order func(t *testing.T) (Request, Config)
		want  string
		code  int
	}{
		"checksum": {func(t *testing.T) (Request, Config) {
			files := release("v1.2.3", good)
			files["/v1.2.3/bin/"+runtime.GOOS+"/"+runtime.GOARCH+"/kubectl.sha512"] = text(sum512("other"))
			srv := fileServer(t, files)
			return Request{Version: "v1.2.3", From: srv.URL}, Config{HTTP: srv.Client()}
		}, "the release says", exitcode.Failed},
		"no such version": {func(t *testing.T) (Request, Config) {
			srv := fileServer(t, release("v1.2.3", good))
			return Request{Version: "v9.2.3", From: srv.URL}, Config{HTTP: srv.Client()}
		}, "404", exitcode.Failed},
		"another version inside": {func(t *testing.T) (Request, Config) {
			return Request{Version: "v1.2.3", From: directory(t, t.TempDir(), script("Kubernetes v1.2.4"))}, Config{}
		}, `kube-apiserver: says "Kubernetes v1.2.4", want v1.2.3`, exitcode.Failed},
		"versions mixed": {func(t *testing.T) (Request, Config) {
			dir := directory(t, t.TempDir(), good)
			write(t, filepath.Join(dir, "kubectl"), script("Client Version: v1.2.4"), 0o755)
			return Request{From: dir}, Config{}
		}, `kubectl: says "Client Version: v1.2.4", want v1.2.3`, exitcode.Failed},
		"one missing": {func(t *testing.T) (Request, Config) {
			dir := directory(t, t.TempDir(), good)
			if err := os.Remove(filepath.Join(dir, "kubectl")); err != nil {
				t.Fatal(err)
			}
			return Request{From: dir}, Config{}
		}, "copy kubectl: ", exitcode.Failed},
		"wrong checksum beside it": {func(t *testing.T) (Request, Config) {
			dir := directory(t, t.TempDir(), good)
			write(t, filepath.Join(dir, "kubectl.sha512"), sum512("other"), 0o644)
			return Request{From: dir}, Config{}
		}, "its checksum file says", exitcode.Failed},
		"an empty folder": {func(t *testing.T) (Request, Config) {
			return Request{From: t.TempDir()}, Config{}
		}, "no kube-apiserver in ", exitcode.Usage},
		"no program": {func(t *testing.T) (Request, Config) {
			return Request{From: directory(t, t.TempDir(), "\x7fELF of another machine")}, Config{}
		}, "kube-apiserver: --version: ", exitcode.Failed},
		"http": {func(t *testing.T) (Request, Config) {
			srv := httptest.NewServer(http.NotFoundHandler())
			t.Cleanup(srv.Close)
			return Request{Version: "v1.2.3", From: srv.URL}, Config{}
		}, "want an https address", exitcode.Usage},
		"half a version": {func(t *testing.T) (Request, Config) {
			return Request{Version: "1.36", From: directory(t, t.TempDir(), good)}, Config{}
		}, "want a full version, such as v1.36.3", exitcode.Usage},
		"a path for a version": {func(t *testing.T) (Request, Config) {
			return Request{Version: "v1.2.3/../../x", From: directory(t, t.TempDir(), good)}, Config{}
		}, "want a full version", exitcode.Usage},
	} {
		t.Run(name, func(t *testing.T) {
			to := directory(t, t.TempDir(), script("Kubernetes v1.1.1"))
			o, cfg := tc.order(t)
			o.To = to
			s, _ := newStore(t, cfg)
			_, err := s.Get(t.Context(), o)
			if err == nil || !strings.Contains(err.Error(), tc.want) || exitcode.Of(err) != tc.code {
				t.Errorf("got %v, code %d; want %q, code %d", err, exitcode.Of(err), tc.want, tc.code)
			}
			if f := Look(t.Context(), to); f.Version() != "v1.1.1" {
				t.Errorf("there is now %+v", f)
			}
			only(t, to)
		})
	}
}

func TestOnlyOneGetAtATime(t *testing.T) {
	from, to := directory(t, t.TempDir(), script("Kubernetes v1.2.3")), t.TempDir()
	write(t, filepath.Join(to, ".new-1", "kubectl"), "half", 0o755) // left by a killed process
	unlock, err := alone(to)
	if err != nil {
		t.Fatal(err)
	}
	s, _ := newStore(t, Config{})
	if _, err := s.Get(t.Context(), Request{From: from, To: to}); exitcode.Of(err) != exitcode.Refused {
		t.Errorf("beside another one: %v", err)
	}
	unlock()
	if version, err := s.Get(t.Context(), Request{From: from, To: to}); err != nil || version != "v1.2.3" {
		t.Errorf("got %q, %v", version, err)
	}
	only(t, to)
}

func TestNoexecIsNamed(t *testing.T) {
	err := notHere(&os.PathError{Op: "fork/exec", Path: "/x", Err: syscall.EACCES}, "/srv")
	var coded *exitcode.Error
	if !errors.As(err, &coded) || !strings.Contains(err.Error(), "is the file system of /srv mounted noexec?") {
		t.Errorf("got %v", err)
	}
}

func TestLook(t *testing.T) {
	dir := directory(t, t.TempDir(), script("Kubernetes v1.2.3"))
	write(t, filepath.Join(dir, "kubectl"), script("Client Version: v1.2.4"), 0o755)
	if f := Look(t.Context(), dir); f.Version() != "" || len(f.Missing) != 0 || f.Programs[3].Version != "v1.2.4" {
		t.Errorf("mixed: %+v", f)
	}
	write(t, filepath.Join(dir, "kubectl"), script("no idea"), 0o755)
	if f := Look(t.Context(), dir); f.Version() != "" || !strings.Contains(f.Programs[3].Problem, "not a version") {
		t.Errorf("without a version: %+v", f)
	}
	if err := os.Remove(filepath.Join(dir, "kubectl")); err != nil {
		t.Fatal(err)
	}
	if f := Look(t.Context(), dir); f.Version() != "" || len(f.Missing) != 1 || f.Missing[0] != "kubectl" {
		t.Errorf("one missing: %+v", f)
	}
	if f := Look(t.Context(), t.TempDir()); f.Version() != "" || len(f.Programs) != 0 {
		t.Errorf("an empty one: %+v", f)
	}
}
