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
	"github.com/hactl/hactl/test/must"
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
	s, out := newStore(Config{Name: "hactl", HTTP: srv.Client()})
	to := filepath.Join(t.TempDir(), "opt", "kube")
	version, err := s.Get(t.Context(), Request{Version: "1.2.3", From: srv.URL + "/", To: to})
	if err != nil || version != "v1.2.3" {
		t.Fatalf("got %q, %v", version, err)
	}
	wants(t, out, "hactl: downloading Kubernetes v1.2.3 from "+srv.URL+": kube-apiserver, ", "hactl: kubectl (4 of 4): downloaded, checksum verified")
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
		s, out := newStore(Config{})
		to := t.TempDir()
		version, err := s.Get(t.Context(), Request{Version: "v1.2.3", From: from, To: to})
		if err != nil || version != "v1.2.3" {
			t.Errorf("%s: got %q, %v", place, version, err)
			continue
		}
		wants(t, out, "kube-apiserver: copied from "+dir+", no checksum file", "kubectl: copied from "+dir+", checksum verified")
		only(t, to)
	}
}

// Whatever fails, the existing binaries stay, all with the same version, and no other files are
// left beside them.
func TestGetKeepsWhatIsThereWhenItFails(t *testing.T) {
	good := script("Kubernetes v1.2.3")
	files := release("v1.2.3", good)
	files["/v1.2.3/bin/"+runtime.GOOS+"/"+runtime.GOARCH+"/kubectl.sha512"] = text(sum512("other"))
	srv, plain := fileServer(t, files), httptest.NewServer(http.NotFoundHandler())
	defer plain.Close()
	all := func(program string) string { return directory(t, t.TempDir(), program) }
	goodWith := func(name, content string) string {
		dir := all(good)
		write(t, filepath.Join(dir, name), content, 0o755)
		return dir
	}
	incomplete := all(good)
	must.Do(t, os.Remove(filepath.Join(incomplete, "kubectl")))
	for name, tc := range map[string]struct {
		version, from, want string
		code                int
	}{
		"checksum":                 {"v1.2.3", srv.URL, "the release says", exitcode.Failed},
		"no such version":          {"v9.2.3", srv.URL, "404", exitcode.Failed},
		"another version inside":   {"v1.2.3", all(script("Kubernetes v1.2.4")), `kube-apiserver: says "Kubernetes v1.2.4", want v1.2.3`, exitcode.Failed},
		"versions mixed":           {"", goodWith("kubectl", script("Client Version: v1.2.4")), `kubectl: says "Client Version: v1.2.4", want v1.2.3`, exitcode.Failed},
		"one missing":              {"", incomplete, "copy kubectl: ", exitcode.Failed},
		"wrong checksum beside it": {"", goodWith("kubectl.sha512", sum512("other")), "its checksum file says", exitcode.Failed},
		"an empty folder":          {"", t.TempDir(), "no kube-apiserver in ", exitcode.Usage},
		"no program":               {"", all("\x7fELF of another machine"), "kube-apiserver: --version: ", exitcode.Failed},
		"http":                     {"v1.2.3", plain.URL, "want an https address", exitcode.Usage},
		"half a version":           {"1.36", all(good), "want a full version, such as v1.36.3", exitcode.Usage},
		"a path for a version":     {"v1.2.3/../../x", all(good), "want a full version", exitcode.Usage},
	} {
		t.Run(name, func(t *testing.T) {
			to := directory(t, t.TempDir(), script("Kubernetes v1.1.1"))
			_, err := New(Config{HTTP: srv.Client()}).Get(t.Context(), Request{Version: tc.version, From: tc.from, To: to})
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
	unlock := must.Get(alone(to))(t)
	s := New(Config{})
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
	must.Do(t, os.Remove(filepath.Join(dir, "kubectl")))
	if f := Look(t.Context(), dir); f.Version() != "" || len(f.Missing) != 1 || f.Missing[0] != "kubectl" {
		t.Errorf("one missing: %+v", f)
	}
	if f := Look(t.Context(), t.TempDir()); f.Version() != "" || len(f.Programs) != 0 {
		t.Errorf("an empty one: %+v", f)
	}
}
