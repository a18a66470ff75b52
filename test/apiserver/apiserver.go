// Package apiserver runs a real kube-apiserver for tests that need no cluster around it.
package apiserver

import (
	"errors"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/programs"
	"github.com/hactl/hactl/test/testwait"
)

// Server is an API server that runs until the end of the test.
type Server struct {
	Bin        string // the directory of Kubernetes' programs
	Kubeconfig string // an administrator's file
	Etcd       *etcdtest.Cluster
}

// Start returns a server that is ready. The flags override its defaults.
func Start(t *testing.T, flags ...string) Server {
	t.Helper()
	l, c := layout.Layout{Root: t.TempDir()}, config.Default()
	c.Name, c.Masters = "test", []config.Master{{Name: "m1", Address: etcdtest.Address(t)}}
	bin, _, err := programs.Find(t.Context(), programs.Kube)
	must.Do(t, errors.Join(err, l.MkdirAll()))
	must.Get(master.EnsureSecrets(l, c))(t)
	must.Do(t, must.Get(master.New(c, "m1", l, master.Binaries{}))(t).WriteFiles())
	s := Server{Bin: bin, Kubeconfig: l.Kubeconfig("super-admin"), Etcd: etcdtest.Start(t, 1, etcdtest.Options{})}
	at := must.Get(url.Parse(must.Get(pki.ReadKubeconfig(s.Kubeconfig))(t).Server))(t)
	if at.Hostname() != c.Masters[0].Address {
		t.Fatalf("the kubeconfig names %s, which this test has not reserved", at)
	}
	file := func(name string) string { return filepath.Join(l.PKI(), name) }
	s.Run(t, "kube-apiserver", append([]string{
		"--etcd-servers=" + s.Etcd.Endpoints()[0], "--bind-address=" + at.Hostname(), "--secure-port=" + at.Port(),
		"--advertise-address=" + at.Hostname(), "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.96.0.0/16",
		"--tls-cert-file=" + file("apiserver.crt"), "--tls-private-key-file=" + file("apiserver.key"), "--client-ca-file=" + file("ca.crt"),
		"--service-account-issuer=test", "--service-account-key-file=" + file("sa.pub"), "--service-account-signing-key-file=" + file("sa.key"),
	}, flags...)...)
	api := must.Get(kube.API(s.Kubeconfig))(t)
	defer api.Close()
	for _, path := range []string{"/readyz", "/api/v1/namespaces/default"} {
		testwait.For(t, "the API server's "+path, 3*time.Minute, func() error { return api.Do(t.Context(), http.MethodGet, path, nil, nil) })
	}
	return s
}

// Run runs one of Kubernetes' programs until the end of the test, and shows the end of its log if the test fails.
func (s Server) Run(t *testing.T, program string, args ...string) {
	t.Helper()
	log := must.Get(os.Create(filepath.Join(t.TempDir(), "log")))(t)
	cmd := exec.Command(filepath.Join(s.Bin, program), args...)
	cmd.Stderr, cmd.SysProcAttr = log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must.Do(t, errors.Join(cmd.Start(), log.Close()))
	t.Cleanup(func() {
		_, _ = cmd.Process.Kill(), cmd.Wait()
		if t.Failed() {
			text, _ := os.ReadFile(log.Name())
			t.Logf("%s:\n%s", program, text[max(0, len(text)-8000):])
		}
	})
}
