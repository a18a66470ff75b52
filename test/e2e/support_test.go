//go:build e2e

package e2e

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

// supports checks that the archive of `hactl support` contains no secrets, and everything that it
// should.
func (c *cluster) supports(t *testing.T) {
	file := filepath.Join(t.TempDir(), "support.tar.gz")
	r := c.must(t, "support", "--root", c.root("m1"), file)
	text := must.Get(os.ReadFile(file))(t)
	unpacked := must.Get(gzip.NewReader(bytes.NewReader(text)))(t)
	files := map[string][]byte{}
	for in := tar.NewReader(unpacked); ; {
		head, err := in.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		must.Do(t, err)
		_, name, _ := strings.Cut(head.Name, "/")
		files[name] = must.Get(io.ReadAll(in))(t)
	}
	for _, want := range []string{
		"CONTENTS.txt", "status.txt", "status.json", "events.json", "etcd-members.txt", "m1/cluster.yaml", "m2/flags.txt",
		"m3/log/kube-apiserver.log", "m1/log/hactl-etcd.log", "m2/metrics/hactl-etcd.txt", "m2/metrics/kube-apiserver.txt",
	} {
		if len(files[want]) == 0 {
			t.Errorf("%s is missing or empty", want)
		}
	}
	if strings.Contains(r.stderr, "missing") {
		t.Errorf("not all could be had: %v", r)
	}
	secrets := map[string]string{}
	for _, m := range c.masters(t) {
		for _, name := range []string{"etc/hactl/token", "etc/kubernetes/pki/ca.key", "etc/kubernetes/pki/apiserver.key", "etc/kubernetes/pki/hactl/gossip.key", "etc/kubernetes/encryption.yaml", "etc/kubernetes/admin.conf"} {
			text := must.Get(os.ReadFile(filepath.Join(c.Dir, m, name)))(t)
			for line := range strings.Lines(string(text)) {
				line = strings.TrimSpace(line)
				if key, value, ok := strings.Cut(line, ": "); ok && (key == "secret" || key == "client-key-data") {
					line = value
				}
				if len(line) > 40 && !strings.Contains(line, " ") {
					secrets[line] = m + "/" + name
				}
			}
		}
	}
	if len(secrets) < 10 {
		t.Fatalf("only %d secrets to look for", len(secrets))
	}
	for name, text := range files {
		for secret, from := range secrets {
			if bytes.Contains(text, []byte(secret)) {
				t.Errorf("%s has a secret of %s", name, from)
			}
		}
	}
}
