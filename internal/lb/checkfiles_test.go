package lb

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hactl/hactl/test/must"
)

// A changed file is used. If it is bad or missing, its last good contents remain in use.
func TestFilesAreFollowed(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	read := func() (string, error) {
		data, err := os.ReadFile(path)
		if err == nil && string(data) == "bad" {
			err = errors.New("bad")
		}
		return string(data), err
	}
	log := &lines{}
	c := NewCheckFiles(slog.New(slog.NewTextHandler(log, nil)))
	if _, err := follow(c, []string{path}, 0, read); err == nil {
		t.Error("nothing to begin with: no error")
	}
	writeFile(t, path, "one")
	get := must.Get(follow(c, []string{path}, 0, read))(t)
	for _, step := range []struct {
		write, want  string
		fault        string
		errors, news int // numbers of log lines
	}{
		{"", "one", "", 0, 0},
		{"two", "two", "", 0, 1},
		{"bad", "two", "bad", 1, 1},
		{"", "two", "bad", 1, 1}, // logged once
		{"bad", "two", "bad", 2, 1},
		{"gone", "two", "no such file", 3, 1},
		{"", "two", "no such file", 3, 1},
		{"three", "three", "", 3, 2},
		{"aside", "three", "no such file", 4, 2},
		{"back", "three", "", 4, 3}, // the same contents as before
		{"", "three", "", 4, 3},
	} {
		var err error
		switch step.write {
		case "":
		case "gone":
			err = os.Remove(path)
		case "aside":
			err = os.Rename(path, path+".aside")
		case "back":
			err = os.Rename(path+".aside", path)
		default:
			writeFile(t, path, step.write)
		}
		must.Do(t, err)
		if got := get(); got != step.want {
			t.Errorf("after %q: %q, want %q", step.write, got, step.want)
		}
		if err := c.Err(); (err == nil) != (step.fault == "") || err != nil && !strings.Contains(err.Error(), step.fault) {
			t.Errorf("after %q: fault %v, want %q", step.write, err, step.fault)
		}
		if e, n := len(log.with("level=ERROR", path)), len(log.with("level=INFO", path)); e != step.errors || n != step.news {
			t.Errorf("after %q: %d errors and %d news are logged, want %d and %d", step.write, e, n, step.errors, step.news)
		}
	}
}

// A bad CA file is noticed even while no handshake needs it, and not only when the certificates
// have expired.
func TestBadFileOfTheChecksIsTold(t *testing.T) {
	t.Parallel()
	ca, s := three(t)
	path := filepath.Join(t.TempDir(), "token")
	writeFile(t, path, "secret")
	log := &lines{}
	c := NewCheckFiles(slog.New(slog.NewTextHandler(log, nil)))
	must.Get(follow(c, []string{path}, 0, func() ([]byte, error) { return os.ReadFile(path) }))(t)
	check, reg := quick(ca), prometheus.NewRegistry()
	check.Files = c
	r := newRig(t, ca, Config{Source: sourceOf(s[0]), Check: check, Registerer: reg})
	r.untilReady("a")
	gauge := func() float64 {
		if value, ok := gathered(t, reg)["hactl_lb_check_files_error"]; ok {
			return value
		}
		return -1
	}
	if got := gauge(); got != 0 || r.Status().FilesErr != "" {
		t.Errorf("metric %v, status %q", got, r.Status().FilesErr)
	}
	must.Do(t, os.Remove(path))
	eventually(t, "the log to tell it", func() bool { return len(log.with("level=ERROR", path)) == 1 }) // before it is needed
	if got := gauge(); got != 1 || !strings.Contains(r.Status().FilesErr, path) {
		t.Errorf("metric %v, status %q", got, r.Status().FilesErr)
	}
	writeFile(t, path, "another")
	eventually(t, "it to be good again", func() bool { return r.Status().FilesErr == "" && gauge() == 0 })
}

func TestCredentialsOfTheChecks(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "token")
	c := NewCheckFiles(slog.New(slog.DiscardHandler))
	for content, want := range map[string]string{"abc.def-g\n": "abc.def-g", "": "", "two words": "", "a\r\nX-Evil: b": "", "ü": ""} {
		writeFile(t, path, content)
		token, err := c.Token(path)
		switch {
		case want == "":
			if err == nil || !strings.Contains(err.Error(), "one word in "+path) {
				t.Errorf("%q: %v", content, err)
			}
		case err != nil || token() != want:
			t.Errorf("%q: %v", content, err)
		}
	}
	writeFile(t, path, "not PEM")
	for name, err := range map[string]error{
		"token": second(c.Token(filepath.Join(dir, "none"))), "CA": second(c.Roots(path)), "certificate": second(c.Certificate(path, path)),
	} {
		if err == nil || !strings.Contains(err.Error(), dir) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func second[T any](_ T, err error) error { return err }
