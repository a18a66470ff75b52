package kubeconfig

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/must"
)

// TestMain also plays hactl, for the plugin and the forwarder, and ssh -W.
func TestMain(m *testing.M) {
	switch {
	case filepath.Base(os.Args[0]) == "ssh":
		conn, err := net.Dial("tcp", os.Getenv("BEHIND_"+os.Args[len(os.Args)-1]))
		if err != nil {
			log.Fatal("ssh: no such host")
		}
		go func() { io.Copy(conn, os.Stdin); conn.Close() }()
		io.Copy(os.Stdout, conn)
	case len(os.Args) > 1 && os.Args[1] == Command:
		err := Run(context.Background(), os.Args[2:], os.Getenv, os.Stdout)
		exitcode.Print(os.Stderr, "hactl", err)
		os.Exit(exitcode.Of(err))
	default:
		m.Run()
	}
}

// keys are those of a cluster.
type keys struct {
	*pki.Store
	t   *testing.T
	dir string
}

func newKeys(t *testing.T) keys {
	k := keys{t: t, dir: t.TempDir()}
	k.Store = must.Get(pki.New(pki.Config{Dir: filepath.Join(k.dir, "pki"), Cluster: "prod"}))(t)
	must.Get(k.EnsureCAs())(t)
	must.Get(k.EnsureLeaves(pki.Leaves{Self: pki.Master{Name: "m1", Address: "127.0.0.1"}, ServiceIP: "10.96.0.1"}))(t)
	return k
}

// admin returns what a master prints. Each call is another master, with its own certificate.
func (k keys) admin() []byte {
	file := filepath.Join(k.dir, "admin.conf")
	os.Remove(file)
	must.Get(k.EnsureKubeconfigs(k.dir, "https://127.0.0.1:6443"))(k.t)
	return must.Get(os.ReadFile(file))(k.t)
}

func (k keys) options(t *testing.T) Options {
	c := &config.Cluster{Name: "prod"}
	for i := range 3 {
		c.Masters = append(c.Masters, config.Master{Name: fmt.Sprint("m", i+1), Address: fmt.Sprint("127.203.39.", i+1)})
	}
	c.FrontDoor.Port = 6443
	return Options{Cluster: c, Admin: k.admin(), Path: filepath.Join(t.TempDir(), "kube", "prod.yaml")}
}

// server is a master's balancer with an API server behind it. It answers with its name and the client's.
type server struct {
	net.Listener
	http     *http.Server
	off      atomic.Bool // it has lost power: nothing more arrives, not even a reset
	notReady atomic.Bool
}

func (k keys) serve(t *testing.T, name, address string) *server {
	file := func(name string) string { return filepath.Join(k.dir, "pki", name) }
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must.Get(os.ReadFile(file("ca.crt")))(t))
	s := &server{Listener: must.Get(net.Listen("tcp", address))(t)}
	s.http = &http.Server{
		ErrorLog:  log.New(io.Discard, "", 0),
		TLSConfig: &tls.Config{ClientCAs: roots, ClientAuth: tls.VerifyClientCertIfGiven},
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if s.notReady.Load() {
				w.WriteHeader(http.StatusInternalServerError)
			}
			for _, c := range r.TLS.PeerCertificates {
				fmt.Fprintln(w, name, c.Subject.CommonName)
			}
			if r.URL.Path == "/watch" {
				w.(http.Flusher).Flush()
				<-r.Context().Done()
			}
		}),
	}
	go s.http.ServeTLS(s, file("apiserver.crt"), file("apiserver.key"))
	t.Cleanup(func() { s.http.Close() })
	return s
}

// serveAll starts the masters of o, on a free port.
func (k keys) serveAll(t *testing.T, o Options) (all []*server) {
	o.Cluster.FrontDoor.Port = 0
	for _, m := range o.Cluster.Masters {
		all = append(all, k.serve(t, m.Name, o.Cluster.BalancerAddress(m)))
		o.Cluster.FrontDoor.Port = all[0].Addr().(*net.TCPAddr).Port
	}
	return all
}

func (s *server) Accept() (net.Conn, error) {
	c, err := s.Listener.Accept()
	return powered{c, s}, err
}

type powered struct {
	net.Conn
	server *server
}

func (c powered) Write(p []byte) (int, error) {
	if c.server.off.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}
