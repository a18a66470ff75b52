//go:build faults

package vip

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"k8s.io/client-go/rest"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/lease/etcdlock"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

const (
	patience     = 2 * time.Minute
	firstAPIPort = 6444
)

var labs atomic.Int32

// lab is a bridge with the subnets 10.77.N.0/24 and fd77:N::/64. The test is .1, the virtual IP .10.
type lab struct {
	*testing.T
	n         int32
	dir       string
	v4, v6    string // the virtual IPs
	cert, key []byte // everybody's, and the CA
	masters   []*machine
	client    *etcdlock.Client
	writes    atomic.Int64 // that have reached an API server
}

// machine is a network namespace with the interface eth0.
type machine struct {
	lab   *lab
	name  string
	host  int // the last part of its addresses
	pid   string
	parts map[string]*exec.Cmd
	state atomic.Value // what hactl-vip has told its supervisor

	api      *http.Server
	stopping atomic.Bool // api fails its checks
}

func (l *lab) sh(script string, before ...string) string {
	l.Helper()
	args := append(before, "sh", "-ec", script)
	out, err := exec.Command(args[0], args[1:]...).CombinedOutput()
	if err != nil {
		l.Fatalf("%s: %v: %s", script, err, out)
	}
	return string(out)
}

func (l *lab) ip4(host int) string { return fmt.Sprintf("10.77.%d.%d", l.n, host) }
func (l *lab) ip6(host int) string { return fmt.Sprintf("fd77:%d::%d", l.n, host) }
func (l *lab) bridge() string      { return fmt.Sprint("br", l.n) }

// newLab starts three masters without their hactl-vip. more are further fields of frontDoor, in which DIR
// is the lab's directory.
func newLab(t *testing.T, more string) *lab {
	t.Parallel()
	dir := must.Get(os.MkdirTemp("", "vip"))(t) // short enough for sockets
	l := &lab{T: t, n: labs.Add(1), dir: dir}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(l.read("log"))
		}
		must.Do(l, os.RemoveAll(dir))
	})
	l.v4, l.v6 = l.ip4(10), l.ip6(10)
	l.sh(fmt.Sprintf("ip link set lo up; ip link add %[1]s address 02:00:00:00:00:01 type bridge mcast_snooping 0; ip link set %[1]s up; "+
		"ip address add %[2]s/24 dev %[1]s; ip address add %[3]s/64 dev %[1]s nodad", l.bridge(), l.ip4(1), l.ip6(1)))
	l.makeCertificate()
	file := fmt.Sprintf("apiVersion: hactl/v1alpha1\nkind: Cluster\nname: lab\nfrontDoor: {vip: '%s,%s', %s}\nmasters:\n", l.v4, l.v6, strings.ReplaceAll(more, "DIR", dir))
	var endpoints []string
	for i := 1; i <= 3; i++ {
		l.masters = append(l.masters, l.machine(fmt.Sprint("m", i), 10+i))
		file += fmt.Sprintf("- {name: m%d, address: %s}\n", i, l.ip4(10+i))
		endpoints = append(endpoints, "https://"+l.ip4(10+i)+":2379")
	}
	for i, m := range l.masters {
		m.serve(firstAPIPort + i)
		at := layout.Layout{Root: m.root()}
		must.Do(l, os.MkdirAll(at.Run(), 0o700))
		must.Do(l, atomicfile.MkdirWrite(at.ConfigFile(), []byte(file), 0o600, 0o700))
		for name, text := range map[string][]byte{"ca.crt": l.cert, "healthcheck-client.crt": l.cert, "healthcheck-client.key": l.key} {
			must.Do(l, atomicfile.MkdirWrite(filepath.Join(at.PKI(), "etcd", name), text, 0o600, 0o700))
		}
		m.supervise()
		m.start("etcd", "lb")
	}
	l.client = must.Get(etcdlock.Dial(etcdlock.Config{Endpoints: endpoints, TLS: l.trust()}))(t)
	t.Cleanup(func() { _ = l.client.Close() })
	return l
}

func (l *lab) makeCertificate() {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	must.Do(l, err)
	c := &x509.Certificate{NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true}
	c.DNSNames, c.IPAddresses = []string{"kubernetes"}, []net.IP{net.ParseIP(l.v6)}
	for host := 10; host <= 13; host++ {
		c.IPAddresses = append(c.IPAddresses, net.ParseIP(l.ip4(host)))
	}
	cert := must.Get(x509.CreateCertificate(rand.Reader, c, c, public, private))(l)
	key := must.Get(x509.MarshalPKCS8PrivateKey(private))(l)
	l.cert, l.key = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})
}

// serve is the machine's API server. It answers a write after the time that it asks for.
func (m *machine) serve(port int) {
	l := m.lab
	pair := must.Get(tls.X509KeyPair(l.cert, l.key))(l)
	ln := must.Get(net.Listen("tcp", fmt.Sprintf("%s:%d", l.ip4(1), port)))(l)
	m.api = &http.Server{TLSConfig: &tls.Config{Certificates: []tls.Certificate{pair}}, ErrorLog: log.New(io.Discard, "", 0)}
	m.api.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			_, _ = io.Copy(io.Discard, r.Body)
			l.writes.Add(1)
			takes, _ := time.ParseDuration(r.URL.Query().Get("takes"))
			sleep.For(r.Context(), takes)
		} else if m.stopping.Load() {
			http.Error(w, "[-]shutdown failed: reason withheld", http.StatusInternalServerError)
			return
		}
		_, _ = io.WriteString(w, "{}")
	})
	go func() { _ = m.api.ServeTLS(ln, "", "") }()
	l.Cleanup(func() { _ = m.api.Close() })
}

// writer returns a function that writes with client-go, which repeats no write, on a connection of its own.
func (l *lab) writer(address string) func(takes time.Duration) error {
	cfg := &rest.Config{Host: "https://" + net.JoinHostPort(address, "6443"), Timeout: patience, Dial: new(net.Dialer).DialContext}
	cfg.CAData = l.cert
	client := must.Get(rest.HTTPClientFor(cfg))(l)
	base, _, err := rest.DefaultServerUrlFor(cfg)
	must.Do(l, err)
	return func(takes time.Duration) error {
		_, err := rest.NewRequestWithClient(base, "", rest.ClientContentConfig{}, client).Verb(http.MethodPost).
			Param("takes", takes.String()).Body([]byte("{}")).DoRaw(l.Context())
		return err
	}
}

func (l *lab) handshake(address string) error {
	c, err := tls.DialWithDialer(&net.Dialer{Timeout: 5 * time.Second}, "tcp", net.JoinHostPort(address, "6443"), l.trust())
	if err != nil {
		return err
	}
	return c.Close()
}

func (l *lab) trust() *tls.Config {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(l.cert)
	return &tls.Config{RootCAs: roots}
}

func (l *lab) read(name string) string {
	text, _ := os.ReadFile(filepath.Join(l.dir, name)) // empty until it is written
	return string(text)
}

func (l *lab) await(what string, f func() error) { l.Helper(); testwait.For(l.T, what, patience, f) }

func (l *lab) startAll() {
	for _, m := range l.masters {
		m.start("vip")
	}
}

// holder waits until exactly one master has both addresses and serves at them, and it is none of not.
func (l *lab) holder(not ...*machine) (holder *machine) {
	l.Helper()
	l.await("one holder", func() error {
		var have []string
		for _, m := range l.masters {
			for _, a := range m.virtual() {
				holder, have = m, append(have, m.name+" "+a)
			}
		}
		if len(have) != 2 || have[0][:2] != have[1][:2] || slices.Contains(not, holder) {
			return fmt.Errorf("%q", have)
		}
		return errors.Join(l.handshake(l.v4), l.handshake(l.v6))
	})
	return holder
}

// settled is holder, and also waits until the others hear it.
func (l *lab) settled() *machine {
	l.Helper()
	holder := l.holder()
	for _, m := range l.others(holder) {
		m.says("hears " + holder.name)
	}
	return holder
}

func (l *lab) nobodyHolds() {
	l.Helper()
	l.await("no holder", func() error {
		for _, m := range l.masters {
			if have := m.virtual(); len(have) > 0 {
				return fmt.Errorf("%s has %q", m.name, have)
			}
		}
		return nil
	})
}

func (l *lab) others(m *machine) []*machine {
	return slices.DeleteFunc(slices.Clone(l.masters), func(o *machine) bool { return o == m })
}

func (l *lab) machine(name string, host int) *machine {
	m := &machine{lab: l, name: name, host: host, parts: map[string]*exec.Cmd{}}
	keep := exec.Command("sleep", "infinity")
	keep.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	must.Do(l, keep.Start())
	m.pid, m.parts["namespace"] = strconv.Itoa(keep.Process.Pid), keep
	l.Cleanup(func() {
		for part := range m.parts {
			m.kill(part)
		}
	})
	m.plug()
	return m
}

func (m *machine) root() string { return filepath.Join(m.lab.dir, m.name) }
func (m *machine) port() string { return fmt.Sprint(m.name, "-", m.lab.n) }
func (m *machine) mac() string  { return fmt.Sprintf("02:00:00:00:00:%d", m.host) }
func (m *machine) sh(script string) string {
	return m.lab.sh(script, "nsenter", "--net", "--target", m.pid)
}
func (m *machine) cutOff()  { m.lab.sh("ip link set " + m.port() + " nomaster") }
func (m *machine) connect() { m.lab.sh("ip link set " + m.port() + " up master " + m.lab.bridge()) }

// plug creates eth0.
func (m *machine) plug() {
	m.lab.sh(fmt.Sprintf("ip link add %s type veth peer name eth0 address %s netns %s", m.port(), m.mac(), m.pid))
	m.connect()
	m.sh("ip link set lo up; ip link set eth0 up; " + m.configure())
}

func (m *machine) configure() string {
	return fmt.Sprintf("ip address add %s/24 dev eth0; ip address add %s/64 dev eth0 nodad", m.lab.ip4(m.host), m.lab.ip6(m.host))
}

// virtual returns what ip says about the virtual IPs that the machine has.
func (m *machine) virtual() (lines []string) {
	for line := range strings.Lines(m.sh("ip -o address")) {
		if strings.Contains(line, m.lab.v4+"/") || strings.Contains(line, m.lab.v6+"/") {
			lines = append(lines, line)
		}
	}
	return lines
}

func (m *machine) start(parts ...string) {
	out := must.Get(os.OpenFile(filepath.Join(m.lab.dir, "log"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600))(m.lab)
	defer out.Close()
	for _, part := range parts {
		cmd := exec.Command("nsenter", "--net", "--target", m.pid, os.Args[0])
		cmd.Env = append(os.Environ(), roleEnv+"="+part+" "+m.name+" "+m.root(), "NOTIFY_SOCKET="+m.root()+"/notify")
		cmd.Stderr = out
		must.Do(m.lab, cmd.Start())
		m.parts[part] = cmd
	}
}

func (m *machine) signal(part string, sig syscall.Signal) {
	must.Do(m.lab, m.parts[part].Process.Signal(sig))
}

func (m *machine) kill(parts ...string) {
	for _, part := range parts {
		_, _ = m.parts[part].Process.Kill(), m.parts[part].Wait()
		delete(m.parts, part)
	}
}

func (m *machine) supervise() {
	socket := must.Get(net.ListenPacket("unixgram", m.root()+"/notify"))(m.lab)
	m.lab.Cleanup(func() { _ = socket.Close() })
	go func() {
		for text := make([]byte, 4096); ; {
			n, _, err := socket.ReadFrom(text)
			if err != nil {
				return
			}
			if _, state, ok := strings.Cut(string(text[:n]), "STATUS="); ok { // as systemd, it keeps the last one
				m.state.Store(state)
			}
		}
	}()
}

// says waits until the state of hactl-vip has the words.
func (m *machine) says(words string) {
	m.lab.Helper()
	m.lab.await(m.name+" to say "+words, func() error {
		if state, _ := m.state.Load().(string); !strings.Contains(state, words) {
			return fmt.Errorf("it says %q", state)
		}
		return nil
	})
}
