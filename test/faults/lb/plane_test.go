//go:build faults

package lb

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/units/process"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/firewall"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// patience is the time limit for each wait, on a slow machine.
const patience = 3 * time.Minute

// plane is a control plane: an etcd and three real API servers.
type plane struct {
	t     *testing.T // of all faults
	dir   string
	etcd  *etcdtest.Cluster
	apis  [3]*apiServer
	roots *x509.CertPool
	admin tls.Certificate
}

// apiServer is one kube-apiserver, which has its own address.
type apiServer struct {
	p    *plane
	name string
	addr string
	log  *os.File
	proc *process.Process
}

func newPlane(t *testing.T) *plane {
	t.Helper()
	p := &plane{t: t, dir: t.TempDir()}
	p.etcd = etcdtest.StartProcesses(t, 1, etcdtest.Options{})
	p.makePKI()
	for i := range p.apis {
		name := fmt.Sprintf("m%d", i+1)
		log := must.Get(os.Create(filepath.Join(p.dir, name+".log")))(t)
		a := &apiServer{p: p, name: name, addr: fmt.Sprintf("127.0.4.%d", i+1), log: log}
		p.apis[i] = a
		a.start()
		t.Cleanup(func() {
			_ = a.proc.Kill()
			a.proc.Wait()
			if t.Failed() {
				t.Logf("end of the log of %s:\n%s", a.name, tail(log.Name(), 3<<10))
			}
			log.Close()
		})
		if i == 0 {
			a.waitReady(t) // it creates the initial objects for the others
		}
	}
	for _, a := range p.apis {
		a.waitReady(t)
	}
	return p
}

func tail(path string, most int) string {
	data, err := os.ReadFile(path)
	if err != nil {
		return err.Error()
	}
	return string(data[max(0, len(data)-most):])
}

func (a *apiServer) hostPort() string { return a.addr + ":6443" }

func (a *apiServer) start() {
	t, f := a.p.t, func(name string) string { return filepath.Join(a.p.dir, name) }
	t.Helper()
	a.proc = must.Get(process.Start(process.Config{
		Path: program(t, "bin/kube/kube-apiserver", "make kube"),
		Args: []string{
			"--etcd-servers=" + strings.Join(a.p.etcd.Endpoints(), ","), "--bind-address=" + a.addr, "--secure-port=6443",
			"--advertise-address=10.99.0.1", "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.96.0.0/16",
			"--authorization-mode=RBAC", "--client-ca-file=" + f("ca.crt"),
			"--tls-cert-file=" + f("api.crt"), "--tls-private-key-file=" + f("api.key"),
			"--service-account-issuer=https://kubernetes", "--service-account-key-file=" + f("api.key"), "--service-account-signing-key-file=" + f("api.key"),
			"--shutdown-delay-duration=5s", "--goaway-chance=0", "--disable-admission-plugins=ServiceAccount", "--v=0",
		},
		Stdout: a.log, Stderr: a.log,
	}))(t)
}

func (a *apiServer) signal(s syscall.Signal) {
	a.p.t.Helper()
	if err := a.proc.Signal(s); err != nil {
		a.p.t.Fatalf("%v to %s: %v", s, a.name, err)
	}
}

// stop freezes the server, and returns when none of its threads runs.
func (a *apiServer) stop(t *testing.T) {
	t.Helper()
	a.signal(syscall.SIGSTOP)
	if err := unix.Waitid(unix.P_PID, a.proc.PID(), nil, unix.WSTOPPED|unix.WNOWAIT, nil); err != nil {
		t.Fatalf("waiting until %s has stopped: %v", a.name, err)
	}
}

// restart starts the server again after it has ended, and returns when it serves.
func (a *apiServer) restart(t *testing.T) {
	t.Helper()
	a.proc.Wait()
	a.start()
	a.waitReady(t)
}

// waitReady asks the server directly, not through a balancer.
func (a *apiServer) waitReady(t *testing.T) {
	t.Helper()
	tr := &http.Transport{TLSClientConfig: a.p.tls(), DisableKeepAlives: true}
	c := &http.Client{Timeout: 5 * time.Second, Transport: tr}
	testwait.For(t, a.name+" to be ready", patience, func() error {
		if err := a.proc.Err(); err != nil {
			t.Fatalf("%s ended: %v\n%s", a.name, err, tail(a.log.Name(), 3<<10))
		}
		_, err := get(c, "https://"+a.hostPort()+"/readyz")
		return err
	})
}

// cutOff drops all packets from and to the server's address, until mend is called.
func (a *apiServer) cutOff(t *testing.T) (mend func()) {
	t.Helper()
	end := must.Get(firewall.Apply(t.Context(), firewall.Arriving, fmt.Sprintf("ip daddr %s drop", a.addr), fmt.Sprintf("ip saddr %s drop", a.addr)))(t)
	return func() {
		if err := end(context.WithoutCancel(t.Context())); err != nil {
			t.Error(err)
		}
	}
}

// tls returns the TLS configuration of an administrator.
func (p *plane) tls() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: p.roots, ServerName: "kubernetes", Certificates: []tls.Certificate{p.admin}}
}

// makePKI writes ca.crt, api.crt and api.key, and creates the administrator's certificate.
func (p *plane) makePKI() {
	p.t.Helper()
	ca := newAuthority(p.t)
	p.roots = ca.pool()
	api := ca.leaf(p.t, pkix.Name{CommonName: "kube-apiserver"}, "kubernetes", "localhost")
	p.admin = ca.leaf(p.t, pkix.Name{CommonName: "admin", Organization: []string{"system:masters"}})
	keyDER := must.Get(x509.MarshalECPrivateKey(api.PrivateKey.(*ecdsa.PrivateKey)))(p.t)
	writePEM(p.t, filepath.Join(p.dir, "ca.crt"), "CERTIFICATE", ca.cert.Raw)
	writePEM(p.t, filepath.Join(p.dir, "api.crt"), "CERTIFICATE", api.Certificate[0])
	writePEM(p.t, filepath.Join(p.dir, "api.key"), "EC PRIVATE KEY", keyDER)
}

func writePEM(t *testing.T, path, kind string, der []byte) {
	t.Helper()
	must.Do(t, os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600))
}

// authority is the CA of one test.
type authority struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
	next int64
}

func newAuthority(t *testing.T) *authority {
	t.Helper()
	key := must.Get(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t)
	tmpl := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "test CA"}, IsCA: true, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour), KeyUsage: x509.KeyUsageCertSign,
	}
	return &authority{cert: sign(t, tmpl, tmpl, &key.PublicKey, key), key: key, next: 2}
}

// leaf signs a certificate for servers and clients.
func (a *authority) leaf(t *testing.T, subject pkix.Name, names ...string) tls.Certificate {
	t.Helper()
	key := must.Get(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t)
	tmpl := &x509.Certificate{
		SerialNumber: big.NewInt(a.next), Subject: subject, DNSNames: names, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		NotBefore:   a.cert.NotBefore, NotAfter: a.cert.NotAfter,
	}
	a.next++
	cert := sign(t, tmpl, a.cert, &key.PublicKey, a.key)
	return tls.Certificate{Certificate: [][]byte{cert.Raw}, PrivateKey: key, Leaf: cert}
}

func (a *authority) pool() *x509.CertPool {
	p := x509.NewCertPool()
	p.AddCert(a.cert)
	return p
}

func sign(t *testing.T, tmpl, parent *x509.Certificate, pub *ecdsa.PublicKey, key *ecdsa.PrivateKey) *x509.Certificate {
	t.Helper()
	der := must.Get(x509.CreateCertificate(rand.Reader, tmpl, parent, pub, key))(t)
	return must.Get(x509.ParseCertificate(der))(t)
}
