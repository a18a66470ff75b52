package main

import (
	"bytes"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/test/kubemirror"
	"github.com/hactl/hactl/test/must"
)

func TestRun(t *testing.T) {
	ready := t.TempDir()
	for _, name := range []string{"kwok", "kwok-stages", "informer"} {
		must.Do(t, os.WriteFile(filepath.Join(ready, name), []byte("#!/bin/sh\necho kwok version v0.8.0\n"), 0o755))
	}
	link := filepath.Join(t.TempDir(), "bin", "kwok")
	getenv := func(key string) string {
		return map[string]string{"HACTL_KWOK_BIN": ready, "HACTL_CACHE": filepath.Join(t.TempDir(), "cache")}[key]
	}
	for _, c := range []struct {
		name     string
		args     []string
		code     int
		out, err string
	}{
		{"ready and linked", []string{"--link", link, "kwok"}, exitcode.OK, ready + "\n", ""},
		{"where", []string{"--where"}, exitcode.OK, filepath.Join("cache", "kube", "v"), ""},
		{"help", []string{"--help"}, exitcode.OK, "", ""},
		{"unknown set", []string{"etcd"}, exitcode.Usage, "", `no set "etcd"`},
		{"another version from source", []string{"--version", "v1.37.1"}, exitcode.Usage, "", "can be built from source"},
		{"two sets", []string{"kube", "kwok"}, exitcode.Usage, "", "one set at a time"},
		{"unknown flag", []string{"--lnk", "x"}, exitcode.Usage, "", "not defined: -lnk"},
		{"no repository", []string{"--root", t.TempDir(), "kwok"}, exitcode.Failed, "", "go.mod"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var stdout, stderr bytes.Buffer
			err := run(t.Context(), c.args, &stdout, &stderr, getenv)
			if exitcode.Of(err) != c.code {
				t.Fatalf("code %d, want %d: %v", exitcode.Of(err), c.code, err)
			}
			if err != nil && !strings.Contains(err.Error(), c.err) {
				t.Errorf("error %q does not say %q", err, c.err)
			}
			if !strings.Contains(stdout.String(), c.out) {
				t.Errorf("stdout %q does not hold %q", stdout.String(), c.out)
			}
			if c.name == "help" && !strings.Contains(stderr.String(), "HACTL_KUBE_BIN") {
				t.Errorf("help: %s", stderr.String())
			}
		})
	}
	if to, err := os.Readlink(link); err != nil || to != ready {
		t.Errorf("link leads to %s, %v", to, err)
	}
}

func TestDownload(t *testing.T) {
	ok := func(err error) {
		t.Helper()
		must.Do(t, err)
	}
	mirror, err := kubemirror.Start(nil)
	ok(err)
	defer mirror.Close()
	root := t.TempDir()
	ok(os.Mkdir(filepath.Join(root, "kube"), 0o755))
	ok(os.WriteFile(filepath.Join(root, "kube", "go.mod"), []byte("module kube\n\nrequire k8s.io/kubernetes v1.37.0\n"), 0o644))
	ok(os.WriteFile(filepath.Join(root, "mirror.crt"), mirror.CA, 0o644))
	t.Setenv("SSL_CERT_DIR", root)
	t.Setenv("GOPROXY", "off")
	for _, version := range []string{"v1.37.0", "v1.37.1"} {
		ok(mirror.Put(version, runtime.GOARCH, "kubelet", []byte("#!/bin/sh\necho "+version+"\n")))
	}
	for _, c := range []struct{ kube, version, says string }{
		{"", "", "v1.37.0-release-"},
		{"", "1.37.1", "v1.37.1-release-"},
		{"", "1.37.2", "404 Not Found"}, // the pinned source must not be packed under that name
		{"source", "1.37.1", "only Kubernetes v1.37.0 can be built"},
	} {
		env := map[string]string{"KUBE": c.kube, "HACTL_KUBE_RELEASE_URL": mirror.URL, "HACTL_CACHE": t.TempDir()}
		var out bytes.Buffer
		err := run(t.Context(), []string{"--root", root, "--download", "--version", c.version, "node"}, &out, &out, func(key string) string { return env[key] })
		exitcode.Print(&out, "kubebin", err)
		if !strings.Contains(out.String(), c.says) || strings.Contains(out.String(), "building") {
			t.Errorf("%+v:\n%s", c, &out)
		}
	}
}
