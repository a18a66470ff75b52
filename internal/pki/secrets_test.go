package pki

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/test/must"
)

// Secrets lists exactly the files that contain keys.
func TestSecretsAreAllThatHoldKeys(t *testing.T) {
	s, _, conf := master(t)
	must.Get(s.EnsureGossipKey())(t)
	secrets := Secrets(s.dir, conf)
	used := map[string]bool{}
	for name, text := range tree(t, conf) {
		path := filepath.Join(conf, name)
		at := slices.IndexFunc(secrets, func(x Secret) bool { return path == x.Path || strings.HasPrefix(path, x.Path+"/") })
		holds := strings.Contains(text, " KEY-----") && !strings.Contains(text, "PUBLIC KEY") || strings.Contains(text, "client-key-data: ")
		if at >= 0 {
			used[secrets[at].Path] = true
		}
		if holds && at < 0 || !holds && at >= 0 && filepath.Base(secrets[at].Path) != ownDir {
			t.Errorf("%s: holds a key: %v, known as a secret: %v", name, holds, at >= 0)
		}
	}
	for _, x := range secrets {
		if !used[x.Path] {
			t.Errorf("%s is not there", x.Path)
		}
		if x.Via != "" && !strings.Contains(must.ReadFile(t, x.Via), x.Path+"\n") {
			t.Errorf("%s does not name %s", x.Via, x.Path)
		}
	}
}

// moved lists the secrets that are different files after a renewal with new keys. They would no
// longer be hidden from running units.
func moved(t *testing.T, write func(string, []byte, fs.FileMode) error) []string {
	t.Helper()
	s, clk, conf := master(t)
	before, text := map[string]os.FileInfo{}, tree(t, conf)
	for name := range text {
		fi := must.Get(os.Stat(filepath.Join(conf, name)))(t)
		before[name] = fi
	}
	s.write = write
	must.Get(s.Renew(Renewal{NewKeys: true}))(t)
	clk.t = start.Add(leafLifetime + time.Hour) // kubeconfigs for people expire
	mustEnsure(t, s, conf)
	var others []string
	for name, was := range tree(t, conf) {
		path := filepath.Join(conf, name)
		if !slices.ContainsFunc(Secrets(s.dir, conf), func(x Secret) bool { return x.Path == path }) || slices.Contains(caFiles(), strings.TrimPrefix(name, "pki/")) {
			continue
		}
		fi, err := os.Stat(path)
		if err != nil || was == text[name] {
			t.Errorf("%s was not renewed: %v", name, err)
		}
		if !os.SameFile(before[name], fi) {
			others = append(others, name)
		}
	}
	return others
}

func TestARenewedSecretStaysTheSameFile(t *testing.T) {
	if others := moved(t, writeFile); len(others) > 0 {
		t.Errorf("other files now: %v", others)
	}
	if others := moved(t, atomicfile.Write); len(others) == 0 {
		t.Error("a renaming is not noticed")
	}
}

// A power cut leaves half of the new text and half of the old one. The next run replaces the
// file.
func TestAHalfWrittenSecretIsReplaced(t *testing.T) {
	s, _, conf := master(t)
	_, _, other := master(t)
	for _, x := range Secrets("pki", ".") {
		if x.Path == "pki/"+ownDir || slices.Contains(caFiles(), strings.TrimPrefix(x.Path, "pki/")) {
			continue
		}
		path := filepath.Join(conf, x.Path)
		was, will := must.ReadFile(t, path), must.ReadFile(t, filepath.Join(other, x.Path))
		n := min(len(was), len(will)) / 2
		must.WriteFile(t, path, will[:n]+was[n:])
		if changes := mustEnsure(t, s, conf); len(changes) == 0 {
			t.Errorf("%s: nothing was made anew", x.Path)
		}
		if again := mustEnsure(t, s, conf); len(again) > 0 {
			t.Errorf("%s: not whole after one run: %v", x.Path, again)
		}
	}
}

func TestWriteSecret(t *testing.T) {
	path := filepath.Join(t.TempDir(), "folder", "token")
	for _, text := range []string{"first", "a longer one", "short"} {
		if err := WriteSecret(path, []byte(text)); err != nil || must.ReadFile(t, path) != text {
			t.Errorf("%q: %q, %v", text, must.ReadFile(t, path), err)
		}
		must.Do(t, os.Chmod(path, 0o644))
	}
	if err := WriteSecret(path, nil); err != nil || must.ReadFile(t, path) != "" {
		t.Errorf("emptied: %v", err)
	}
	if fi, err := os.Stat(path); err != nil || fi.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", fi, err)
	}
	if err := WriteSecret(filepath.Dir(path), nil); err == nil || errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a folder: %v", err)
	}
}
