package binaries

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

// archive returns one that contains a file for each name.
func archive(t *testing.T, names ...string) []byte {
	t.Helper()
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	w := tar.NewWriter(z)
	for _, name := range names {
		must.Do(t, w.WriteHeader(&tar.Header{Name: name, Typeflag: tar.TypeReg, Mode: 0o755, Size: int64(len("#!" + name))}))
		must.Get(w.Write([]byte("#!" + name)))(t)
	}
	must.Do(t, w.Close())
	must.Do(t, z.Close())
	return b.Bytes()
}

func TestUnpack(t *testing.T) {
	const at = "kubernetes/server/bin/"
	whole := archive(t, "kubernetes/LICENSES", at+"kube-apiserver.tar", at+"kube-apiserver", at+"kubectl", at+"kube-scheduler", at+"kube-controller-manager", "../../kubelet")
	gunzipped := must.Get(io.ReadAll(must.Get(gzip.NewReader(bytes.NewReader(whole)))(t)))(t)
	flipped := bytes.Clone(whole)
	flipped[len(flipped)-6] ^= 1 // in the checksum
	for _, c := range []struct {
		name string
		data []byte
		want string // of the error; empty: none
	}{
		{"whole", whole, ""},
		{"cut", whole[:len(whole)/2], "unexpected EOF"},
		{"spoilt", flipped, "checksum"},
		{"of something else", archive(t, "README", at+"kube-apiserver"), "has no kube-scheduler, kube-controller-manager, kubectl"},
		{"none", []byte("PK"), "is not a .tar.gz"},
		{"decompressed", gunzipped, ""},
		{"huge", zeros(t, maxUnpacked+1), "no binary of Kubernetes has more than 256"},
		{"filled with zeros", zeros(t, 1<<16), "kube-apiserver: it is not a Linux executable"},
	} {
		file, to := filepath.Join(t.TempDir(), "x.tar.gz"), t.TempDir()
		write(t, file, string(c.data), 0o600)
		err := unpack(t.Context(), file, to)
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", c.name, err, c.want)
		}
		if c.want == "" {
			for _, name := range Names() {
				if text, err := os.ReadFile(filepath.Join(to, name)); err != nil || string(text) != "#!"+at+name {
					t.Errorf("%s: %q, %v", name, text, err)
				}
			}
		}
	}
}

// zeros returns the beginning of an archive with a kube-apiserver of that size.
func zeros(t *testing.T, size int64) []byte {
	t.Helper()
	var b bytes.Buffer
	must.Do(t, tar.NewWriter(&b).WriteHeader(&tar.Header{Name: "kube-apiserver", Typeflag: tar.TypeReg, Size: size}))
	return append(b.Bytes(), make([]byte, 1<<16)...)
}

// An archive is unpacked where the caller says. What a killed command has left there is removed, but
// not what another command is using.
func TestOpenAnArchive(t *testing.T) {
	file, scratch := filepath.Join(t.TempDir(), "x.tar.gz"), t.TempDir()
	write(t, file, string(archive(t, masterPrograms...)), 0o600)
	write(t, filepath.Join(scratch, ".hactl-unpacked-killed", "kubectl"), "", 0o755)
	first, firstDone, err := Open(t.Context(), file, scratch)
	if err != nil || filepath.Dir(first) != scratch {
		t.Fatalf("%s, %v", first, err)
	}
	_, done, err := Open(t.Context(), file, scratch)
	must.Do(t, err)
	done()
	only(t, first)
	firstDone()
	write(t, file+".sha256", sum256("another archive"), 0o600)
	if _, _, err := Open(t.Context(), file, scratch); err == nil || !strings.Contains(err.Error(), "its checksum file says") {
		t.Errorf("with a wrong checksum: %v", err)
	}
	if left, err := os.ReadDir(scratch); err != nil || len(left) > 0 {
		t.Errorf("left: %v, %v", left, err)
	}
}
