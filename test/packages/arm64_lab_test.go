//go:build lab

package packages

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/mod/semver"

	"github.com/hactl/hactl/internal/base/etcdclient"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/kube/binaries"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/programs"
	"github.com/hactl/hactl/test/testwait"
)

// emulated runs the programs of the arm64 packages with qemu-user.
type emulated struct {
	site
	qemu, root string // root has the packages' files
}

const armAddress = "127.0.64.1"

// TestARM64 packs for arm64 as the README says, and runs what was packed. The emulator translates system calls and their
// structures, but has neither arm64's kernel nor its weaker memory order.
func TestARM64(t *testing.T) {
	e := emulated{site: site{t: t}, root: t.TempDir()}
	tree := must.Get(hosts.UnpackedFrom(t.Context(), "trixie", []string{"qemu-user"}))(e.t) // Debian 12's refuses PR_SET_CHILD_SUBREAPER
	e.qemu = filepath.Join(tree, "usr/bin/qemu-aarch64")
	kube := must.Get(programs.Kube(clone(t)))(e.t)
	version := semver.MajorMinor(kube.Version) + ".0" // another one than the pinned, whose licences are published
	mirror, program, dist := startMirror(t, nil), inAWorkspace(t, version), t.TempDir()
	for _, name := range binaries.Names() {
		e.ok(mirror.Put(version, "arm64", name, program))
	}
	e.ok(mirror.MakePackages(t.Context(), readManual(t).makePackages, dist, "-arch arm64 -formats tar.gz -only hactl,hactl-kube -kubernetes "+version))
	output(t, dist, nil, "sh", "-ec", `for f in *.tar.gz; do tar -C "$0" -xzf $f; done`, e.root)

	if got := output(t, "", nil, e.qemu, filepath.Join(e.root, "opt/hactl/kube", version, "kubectl")); got != version+" arm64" {
		t.Errorf("hactl-kube's kubectl says %q", got)
	}
	if got := output(t, "", nil, e.qemu, e.path("hactl"), "version"); !strings.HasPrefix(got, "hactl v") { // the emulator runs nothing but arm64
		t.Errorf("hactl says %q", got)
	}
	for name, test := range map[string]func(emulated){"etcd and podmaster": emulated.lease, "balancer": emulated.balancer} {
		t.Run(name, func(t *testing.T) { test(emulated{site{t: t}, e.qemu, e.root}) })
	}
}

// inAWorkspace returns a tiny program for arm64 that was built as Kubernetes builds its own.
func inAWorkspace(t *testing.T, version string) []byte {
	dir := t.TempDir()
	output(t, dir, []string{"GOWORK=", "GOARCH=arm64", "CGO_ENABLED=0"}, "sh", "-ec", `mkdir api; go mod init k8s.io/kubernetes; go -C api mod init k8s.io/api; go work init . api
		echo 'package api' >api/api.go
		echo 'package main; import ("os"; "runtime"; _ "k8s.io/api"); func main() { os.Stdout.WriteString("'$0' " + runtime.GOARCH) }' >main.go
		go build -trimpath -buildvcs=false -o program .`, version)
	return must.Get(os.ReadFile(filepath.Join(dir, "program")))(t)
}

func (e emulated) path(program string) string {
	return filepath.Join(e.root, "usr/libexec/hactl", program)
}

// start runs a program until the test ends, or until stop has sent it a signal and it has exited.
func (e emulated) start(path string, args ...string) (pid int, stop func(os.Signal)) {
	var said bytes.Buffer
	cmd := exec.Command(e.qemu, append([]string{path}, args...)...)
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = &said, &said, time.Second
	e.ok(cmd.Start())
	stop = func(s os.Signal) {
		_ = cmd.Process.Signal(s) // it may have exited
		_ = cmd.Wait()
	}
	e.t.Cleanup(func() {
		if stop(os.Kill); e.t.Failed() {
			e.t.Logf("%s %q:\n%s", path, args, &said)
		}
	})
	return cmd.Process.Pid, stop
}

// master writes the files of a cluster's only master.
func (e emulated) master() layout.Layout {
	l, c := layout.Layout{Root: e.t.TempDir()}, config.Default()
	c.Name, c.Masters = "arm", []config.Master{{Name: "m1", Address: armAddress}}
	e.ok(l.MkdirAll())
	store := must.Get(pki.New(pki.Config{Dir: l.PKI(), Cluster: c.Name}))(e.t)
	must.Get(store.EnsureCAs())(e.t)
	must.Get(store.EnsureLeaves(pki.Leaves{Self: pki.Master{Name: "m1", Address: armAddress}, ServiceIP: "10.96.0.1"}))(e.t)
	e.ok(os.WriteFile(l.ConfigFile(), must.Get(config.Marshal(c))(e.t), 0o600))
	e.ok(etcddata.WriteIntent(l.State(), l.EtcdData(), etcddata.NewIntent(c.Name, "m1", etcdconf.Peers(c))))
	return l
}

// A member keeps a write across a crash. A podmaster takes a lease from it, runs its child, and kills that when the
// member is gone.
func (e emulated) lease() {
	l := e.master()
	files, endpoint := etcdconf.ClientFiles(l), "https://"+armAddress+":2379"
	conf := must.Get(pki.ClientTLS(pki.Files{Cert: files.Cert, Key: files.Key, CA: files.CA}))(e.t)
	client := must.Get(etcdclient.New(etcdclient.Config{Endpoints: []string{endpoint}, TLS: conf}))(e.t)
	defer client.Close()
	ctx, cancel := context.WithTimeout(e.t.Context(), patience)
	defer cancel()

	member := []string{"etcd", "run", "--name", "m1", "--root", l.Root}
	_, stop := e.start(e.path("hactl"), member...)
	must.Get(client.Put(ctx, "/word", "kept"))(e.t)

	child, podmaster := filepath.Join(l.Root, "child"), filepath.Join(l.Root, "podmaster")
	e.ok(os.Link(e.path("podmaster"), podmaster))
	pid, _ := e.start(podmaster, "--etcd-servers", endpoint, "--etcd-cafile", files.CA, "--etcd-certfile", files.Cert, "--etcd-keyfile", files.Key,
		"--key", "arm", "--whoami", "a", "--ttl", "20s", "--", "sh", "-c", `echo $$ >"$0"; exec sleep 3600`, child)
	e.letItStartItself(pid, podmaster)
	var running int
	testwait.For(e.t, "podmaster's child", patience, func() error {
		text, _ := os.ReadFile(child)
		_, err := fmt.Sscanf(string(text), "%d\n", &running)
		return errors.Join(err, syscall.Kill(running, 0))
	})
	stop(os.Kill)
	testwait.For(e.t, "the end of the child", patience, func() error {
		if syscall.Kill(running, 0) == nil {
			return errors.New("it runs without a lease")
		}
		return nil
	})

	e.start(e.path("hactl"), member...)
	ctx, cancel = context.WithTimeout(e.t.Context(), patience)
	defer cancel()
	if got, err := client.Get(ctx, "/word"); err != nil || len(got.Kvs) != 1 || string(got.Kvs[0].Value) != "kept" {
		e.t.Errorf("after a restart: %v, %v", got, err)
	}
}

// letItStartItself replaces a running podmaster's file by a script. podmaster executes itself as its child's supervisor,
// for which qemu-user passes that path to a kernel that cannot run it.
func (e emulated) letItStartItself(pid int, path string) {
	testwait.For(e.t, "the emulator to load podmaster", patience, func() error {
		if maps, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", pid)); !bytes.Contains(maps, []byte(path)) {
			return errors.Join(errors.New("it is not mapped"), err)
		}
		return nil
	})
	e.ok(os.WriteFile(path+".new", fmt.Appendf(nil, "#!/bin/sh\nexec %q %q \"$@\"\n", e.qemu, e.path("podmaster")), 0o755))
	e.ok(os.Rename(path+".new", path))
}

// The balancer's loop uses epoll directly, whose events have another layout on arm64.
func (e emulated) balancer() {
	backend := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // the client compares it
		_, _ = w.Write(body)
	}))
	defer backend.Close()
	address := net.JoinHostPort(armAddress, "6443")
	e.start(e.path("hactl"), "lb", "run", "--root", e.t.TempDir(), "--listen", address, "--backend", backend.Listener.Addr().String(), "--check", "tcp")
	client := backend.Client()
	client.Timeout, client.Transport.(*http.Transport).TLSClientConfig.ServerName = patience, "example.com"
	echo := func(size int) error {
		sent := make([]byte, size)
		_, _ = rand.NewChaCha8([32]byte{byte(size)}).Read(sent) // it cannot fail
		answer, err := client.Post("https://"+address, "", bytes.NewReader(sent))
		if err != nil {
			return err
		}
		defer answer.Body.Close()
		if got, err := io.ReadAll(answer.Body); err != nil || !bytes.Equal(got, sent) {
			return errors.Join(fmt.Errorf("sent %d bytes, and got %d others", size, len(got)), err)
		}
		return nil
	}
	testwait.For(e.t, "the balancer", patience, func() error { return echo(1) })
	const clients = 16 // so that one call of epoll_wait returns several events
	errs := make(chan error)
	for i := range clients {
		go func() { errs <- echo(1<<20 + i) }()
	}
	for range clients {
		if err := <-errs; err != nil {
			e.t.Error(err)
		}
	}
}
