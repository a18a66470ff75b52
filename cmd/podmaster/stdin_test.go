package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

// The command looks for podmaster's key in its own standard input, and in those of its supervisor and of podmaster.
func TestTheCommandDoesNotGetAKeyOnStdin(t *testing.T) {
	ok := func(errs ...error) {
		t.Helper()
		must.Do(t, errors.Join(errs...))
	}
	dir, err := os.MkdirTemp("", "keys") // the parent of t.TempDir is closed to other users
	ok(err)
	defer os.RemoveAll(dir)
	cluster := etcdtest.Start(t, 1, etcdtest.Options{TLS: true})
	files := cluster.TLSFiles()
	for _, path := range []*string{&files.CA, &files.Cert, &files.Key} {
		text, err := os.ReadFile(*path)
		*path = filepath.Join(dir, filepath.Base(*path))
		ok(err, os.WriteFile(*path, text, 0o600))
	}
	var user *syscall.Credential
	if os.Geteuid() == 0 { // root's capabilities open every process
		user = &syscall.Credential{Uid: 65534, Gid: 65534}
		for _, path := range []string{dir, files.CA, files.Cert, files.Key} {
			ok(os.Chown(path, 65534, 65534))
		}
	}
	const look = `cat /dev/stdin /proc/$PPID/fd/0 /proc/$(cut -d' ' -f4 /proc/$PPID/stat)/fd/0 | grep -c 'BEGIN.*PRIVATE KEY' | sed 's/^/found /'`
	for keyfile, want := range map[string]string{"/dev/stdin": "found 0", files.Key: "found 3"} {
		key, err := os.Open(files.Key)
		ok(err)
		defer key.Close()
		c := podmasterCmd("--etcd-servers", cluster.Endpoints()[0], "--etcd-cafile", files.CA, "--etcd-certfile", files.Cert, "--etcd-keyfile", keyfile,
			"--key=stdin", "--oneshot", "--", "sh", "-c", look)
		c.Path, c.Dir, c.Stdin, c.SysProcAttr.Credential = "/proc/self/exe", "/", key, user
		if err := c.Run(); err != nil || !strings.Contains(c.out.String(), want) {
			t.Errorf("with %s: %v, want %q:\n%s", keyfile, err, want, &c.out)
		}
	}
}
