package dev

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/test/must"
)

// fakePrograms are scripts that only print a version. This is enough, because the errors come
// before any program is really started.
func fakePrograms(t *testing.T) master.Binaries {
	t.Helper()
	dir := t.TempDir()
	for _, name := range []string{"hactl", "podmaster", "kube-apiserver", "kube-scheduler", "kube-controller-manager"} {
		must.Do(t, os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\necho Kubernetes v1.36.3\n"), 0o755))
	}
	return master.Binaries{Hactl: filepath.Join(dir, "hactl"), Podmaster: filepath.Join(dir, "podmaster"), KubeBin: dir}
}

func TestARefusedUpDoesNotBlockOtherCommands(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.91.100:0")
	must.Do(t, err)
	defer ln.Close()
	dir := filepath.Join(t.TempDir(), "d")
	_, _, err = Up(context.Background(), Config{Dir: dir, Network: "127.0.91.0", FrontDoor: ln.Addr().String(), Programs: fakePrograms(t)})
	if err == nil || !strings.Contains(err.Error(), ln.Addr().String()+" is taken by process") {
		t.Fatalf("err = %v, want one that names the port", err)
	}
	if ondisk.Exists(dir) {
		t.Errorf("the refused up made %s", dir)
	}
}

func TestUsable(t *testing.T) {
	for name, want := range map[string]bool{".dev.json.tmp-123": true, "lock": true, "thesis.tex": false} {
		dir := t.TempDir()
		must.WriteFile(t, filepath.Join(dir, name), "")
		err := usable(dir)
		if (err == nil) != want {
			t.Errorf("%s: %v, want usable=%v", name, err, want)
		}
		if !want && exitcode.Of(err) != exitcode.Refused {
			t.Errorf("%s: code %d", name, exitcode.Of(err))
		}
	}
	if err := usable(filepath.Join(t.TempDir(), "none")); err != nil {
		t.Errorf("a folder that is not there: %v", err)
	}
}

func TestADirectoryFollowsKubernetesOneReleaseUp(t *testing.T) {
	f := &Directory{Info: Info{Kube: "v1.36.3"}}
	for version, follows := range map[string]bool{"v1.36.3": true, "v1.36.4": true, "v1.37.3": true, "v1.38.0": false, "v1.35.4": false} {
		if err := f.sameAs(Info{Kube: version}); (err == nil) != follows {
			t.Errorf("%s: %v", version, err)
		}
	}
}
