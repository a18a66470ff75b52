package pki

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/test/must"
)

// copyCAs gives dst the CA set of src.
func copyCAs(src, dst *Store) ([]Change, error) {
	set, err := src.ReadCAs()
	if err != nil {
		return nil, err
	}
	return dst.WriteCAs(set)
}

func TestWriteCAs(t *testing.T) {
	src, _ := fullStore(t)
	dst, _ := newStore(t, t.TempDir()+"/pki")
	changes, err := copyCAs(src, dst)
	if err != nil || len(changes) != len(caFiles()) {
		t.Fatalf("%v, %v", changes, err)
	}
	for _, f := range caFiles() {
		fi, err := os.Stat(dst.file(f))
		want := fs.FileMode(0o644)
		if strings.HasSuffix(f, ".key") {
			want = 0o600
		}
		if err != nil || fi.Mode().Perm() != want || must.ReadFile(t, dst.file(f)) != must.ReadFile(t, src.file(f)) {
			t.Errorf("%s: %v, %v", f, fi.Mode(), err)
		}
	}
	if again, err := copyCAs(src, dst); err != nil || len(again) > 0 {
		t.Errorf("a second time: %v, %v", again, err)
	}
	if made, err := dst.EnsureCAs(); err != nil || len(made) > 0 {
		t.Errorf("the copy is not whole: %v, %v", made, err)
	}
	must.Get(dst.EnsureLeaves(leavesOf("m2")))(t)
	if err := leafCert(t, dst, "etcd/peer").CheckSignatureFrom(leafCert(t, src, "etcd/ca")); err != nil {
		t.Errorf("the masters do not trust each other: %v", err)
	}
}

// EnsureCAs refuses a set that was copied only partly, because it would create a second CA.
// Copying again completes it.
func TestInterruptedCopy(t *testing.T) {
	src, _ := fullStore(t)
	set := must.Get(src.ReadCAs())(t)
	for n := range caFiles() {
		dst, _ := newStore(t, t.TempDir())
		writes := 0
		dst.write = func(path string, data []byte, perm fs.FileMode) error {
			if writes++; writes > n {
				return errCut
			}
			return fastWrite(path, data, perm)
		}
		if _, err := dst.WriteCAs(set); !errors.Is(err, errCut) {
			t.Fatalf("cut %d: %v", n, err)
		}
		dst.write = fastWrite
		if n > 0 { // if nothing was written, the directory is empty
			if _, err := dst.EnsureCAs(); exitcode.Of(err) != exitcode.Refused {
				t.Errorf("cut %d: %v, want a refusal", n, err)
			}
		}
		if _, err := dst.WriteCAs(set); err != nil {
			t.Errorf("cut %d, again: %v", n, err)
		}
		if made, err := dst.EnsureCAs(); err != nil || len(made) > 0 {
			t.Errorf("cut %d: not whole: %v, %v", n, made, err)
		}
	}
}

func TestWriteCAsRefuses(t *testing.T) {
	src, _ := fullStore(t)
	whole := must.Get(src.ReadCAs())(t)
	cases := []struct {
		name string
		harm func(CASet)
		want string
	}{
		{"a file less", func(s CASet) { delete(s, "etcd/ca.key") }, "no etcd/ca.key"},
		{"an empty file", func(s CASet) { s["sa.pub"] = nil }, "no sa.pub"},
		{"a file more", func(s CASet) { s["../../etc/passwd"] = []byte("x") }, "do not belong"},
		{"keys swapped", func(s CASet) { s["ca.key"], s["etcd/ca.key"] = s["etcd/ca.key"], s["ca.key"] }, "does not match its private key"},
		{"no certificate", func(s CASet) { s["ca.crt"] = []byte("x") }, "CA set's ca: it contains no PEM certificate"},
		{"no key", func(s CASet) { s["ca.key"] = []byte("x") }, "CA set's ca: it contains no PEM private key"},
		{"no service account key", func(s CASet) { s["sa.key"] = []byte("x") }, "sa.key: it contains no PEM private key"},
		{"another public key", func(s CASet) { s["sa.pub"] = []byte("x") }, "does not fit sa.key"},
		{"a leaf as CA", func(s CASet) {
			s["ca.crt"], s["ca.key"] = []byte(must.ReadFile(t, src.file("apiserver.crt"))), []byte(must.ReadFile(t, src.file("apiserver.key")))
		}, "not a CA"},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			dst, _ := newStore(t, t.TempDir())
			set := maps.Clone(whole)
			c.harm(set)
			if _, err := dst.WriteCAs(set); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%v, want %q", err, c.want)
			}
			if got := tree(t, dst.dir); len(got) > 0 {
				t.Errorf("written: %v", got)
			}
		})
	}
	t.Run("over another cluster", func(t *testing.T) {
		dst, _ := fullStore(t)
		before := tree(t, dst.dir)
		_, err := dst.WriteCAs(whole)
		if exitcode.Of(err) != exitcode.Refused || !strings.Contains(err.Error(), "another cluster's") {
			t.Errorf("%v", err)
		}
		if !maps.Equal(before, tree(t, dst.dir)) {
			t.Error("it was changed")
		}
	})
	t.Run("from a folder that is not whole", func(t *testing.T) {
		empty, _ := newStore(t, t.TempDir())
		if _, err := empty.ReadCAs(); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%v", err)
		}
	})
}
