package etcdcluster

import (
	"crypto/tls"
	"errors"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/server/v3/features"
	"go.uber.org/zap"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
)

func TestMutualTLS(t *testing.T) {
	t.Parallel()
	ms, ls, c := membertest.TLSMasters(t, 3)
	membertest.StartAll(membertest.MakeCalm(ms))
	good := etcdconf.ClientFiles(ls[0])
	client := must.Get(pki.ClientTLS(pki.Files{Cert: good.Cert, Key: good.Key, CA: good.CA}))(t)
	all := must.Get(etcdadmin.New(etcdadmin.Config{Endpoints: c.EtcdClientURLs(), TLS: client}).Members(t.Context()))(t)
	for _, m := range all {
		if !m.Reachable || m.LeaderID == "" {
			t.Errorf("with the right certificate: %+v", m)
		}
	}

	// No client without a certificate of etcd's CA, and no version older than TLS 1.3.
	bare := &tls.Config{RootCAs: client.RootCAs}
	old := client.Clone()
	old.MaxVersion = tls.VersionTLS12
	kube := client.Clone()
	kube.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		dir := ls[0].PKI()
		pair, err := tls.LoadX509KeyPair(filepath.Join(dir, "apiserver-kubelet-client.crt"), filepath.Join(dir, "apiserver-kubelet-client.key"))
		return &pair, err
	}
	for name, conf := range map[string]*tls.Config{"no certificate": bare, "TLS 1.2": old, "a certificate of Kubernetes' CA": kube} {
		if m := etcdadmin.Observe(t.Context(), c.EtcdClientURLs()[:1], conf)[0]; m.Reachable {
			t.Errorf("with %s: %+v", name, m)
		}
	}

	// A client certificate is accepted only at the client port.
	if err := handshake(t, ms[0].Cfg.ClientURL, client, time.Second); err != nil {
		t.Errorf("the tool's certificate at the client port: %v", err)
	}
	if err := handshake(t, ms[0].Cfg.PeerURL, client, membertest.Patience); err == nil || !strings.Contains(err.Error(), "remote error") {
		t.Errorf("the tool's certificate at the peer port: %v, want a refusal", err)
	}
	peer := client.Clone()
	peer.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		pair, err := tls.LoadX509KeyPair(ms[1].Cfg.PeerTLS.Cert, ms[1].Cfg.PeerTLS.Key)
		return &pair, err
	}
	if err := handshake(t, ms[0].Cfg.PeerURL, peer, time.Second); err != nil {
		t.Errorf("a member's certificate at the peer port: %v", err)
	}

	// Only the master itself may read these files. The intent has no secret, and other units' users read it.
	for path, want := range map[string]os.FileMode{
		ms[0].Cfg.DataDir: 0o700, filepath.Join(ms[0].Cfg.StateDir, layout.EtcdIntentName): 0o644, filepath.Join(ms[0].Cfg.StateDir, etcddata.LockFile): 0o600,
	} {
		if fi, err := os.Stat(path); err != nil || fi.Mode().Perm() != want {
			t.Errorf("%s: %v, %v; want mode %v", path, fi.Mode(), err, want)
		}
	}
}

// handshake does a TLS handshake and then waits for an answer, because with TLS 1.3 a server's
// refusal arrives only after the client's handshake.
func handshake(t *testing.T, to string, conf *tls.Config, wait time.Duration) error {
	t.Helper()
	u := must.Get(url.Parse(to))(t)
	conf = conf.Clone()
	conf.NextProtos = []string{"h2"}
	conn, err := tls.DialWithDialer(&net.Dialer{Timeout: membertest.Patience}, "tcp", u.Host, conf)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(wait)); err != nil {
		return err
	}
	_, err = conn.Read(make([]byte, 1))
	var ne net.Error
	if errors.As(err, &ne) && ne.Timeout() {
		return nil // the server waits for us to send something
	}
	return err
}

func TestConfigIsChecked(t *testing.T) {
	files := etcdconf.TLSFiles{Cert: "c", Key: "k", CA: "a"}
	good := etcdconf.Config{
		Name: "m1", Cluster: "prod", DataDir: "/d", StateDir: "/s",
		ClientURL: "https://10.0.0.1:2379", PeerURL: "https://10.0.0.1:2380", ServerTLS: files, PeerTLS: files,
	}
	must.Get(New(good))(t)
	for want, f := range map[string]func(*etcdconf.Config){
		"Name is missing":                       func(c *etcdconf.Config) { c.Name = "" },
		"Cluster is missing":                    func(c *etcdconf.Config) { c.Cluster = "" },
		"DataDir is missing":                    func(c *etcdconf.Config) { c.DataDir = "" },
		"StateDir is missing":                   func(c *etcdconf.Config) { c.StateDir = "" },
		"are the same directory":                func(c *etcdconf.Config) { c.DataDir = c.StateDir },
		"ClientURL: \"\"":                       func(c *etcdconf.Config) { c.ClientURL = "" },
		"PeerURL: \"https://m1:2380\"":          func(c *etcdconf.Config) { c.PeerURL = "https://m1:2380" },
		"10.0.0.1 is not a loopback address":    func(c *etcdconf.Config) { c.PeerURL = "http://10.0.0.1:2380" },
		"nothing more":                          func(c *etcdconf.Config) { c.ClientURL += "/x" },
		"needs a certificate, a key and a CA":   func(c *etcdconf.Config) { c.PeerTLS.CA = "" },
		"MetricsURL: \"http://10.0.0.1:2381\"":  func(c *etcdconf.Config) { c.MetricsURL = "http://10.0.0.1:2381" },
		"only plain http on a loopback address": func(c *etcdconf.Config) { c.MetricsURL = "https://127.0.0.1:2381" },
		"Heartbeat 1µs: must be at least 1ms":   func(c *etcdconf.Config) { c.Heartbeat = time.Microsecond },
		"Election 400ms: must be at least 5":    func(c *etcdconf.Config) { c.Election = 400 * time.Millisecond },
		"Election 1m0s":                         func(c *etcdconf.Config) { c.Election = time.Minute },
		"Quota -1":                              func(c *etcdconf.Config) { c.Quota = -1 },
	} {
		c := good
		f(&c)
		if _, err := New(c); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

func TestFromConfig(t *testing.T) {
	c := config.Default()
	c.Name = "prod"
	c.Masters = []config.Master{{Name: "m1", Address: "10.0.0.1"}, {Name: "m2", Address: "fd00::2"}}
	l := layout.Layout{Root: "/r"}
	cfg := must.Get(etcdconf.FromConfig(c, l, "m2"))(t)
	if cfg.ClientURL != "https://[fd00::2]:2379" || cfg.PeerURL != "https://[fd00::2]:2380" || cfg.MetricsURL != "http://127.0.0.1:2381" ||
		cfg.DataDir != "/r/var/lib/hactl/etcd" || cfg.PeerTLS.Cert != "/r/etc/kubernetes/pki/etcd/peer.crt" || cfg.Heartbeat != 100*time.Millisecond {
		t.Errorf("got %+v", cfg)
	}
	if _, err := New(cfg); err != nil {
		t.Errorf("what the configuration makes is refused: %v", err)
	}
	if _, err := etcdconf.FromConfig(c, l, "m9"); err == nil || !strings.Contains(err.Error(), `no master "m9"`) {
		t.Errorf("a name that is not there: %v", err)
	}
	if ps := etcdconf.Peers(c); len(ps) != 2 || ps[1] != (etcddata.Peer{Name: "m2", URL: "https://[fd00::2]:2380"}) {
		t.Errorf("peers %v", ps)
	}
	in := etcddata.NewIntent(c.Name, "m2", etcdconf.Peers(c))
	if err := in.Validate(); err != nil {
		t.Errorf("the intent of these masters: %v", err)
	}
}

// etcd writes a source address without the brackets that IPv6 needs, and then does not start.
// So a member lets the system choose its address, and the others check only the name in its
// certificate.
func TestPeersOverIPv6(t *testing.T) {
	for address, ipv6 := range map[string]bool{"https://[::1]:2380": true, "https://10.0.0.1:2380": false} {
		files := etcdconf.TLSFiles{Cert: "c", Key: "k", CA: "a"}
		cfg := etcdconf.Config{
			Name: "m1", Cluster: "prod", DataDir: t.TempDir(), StateDir: t.TempDir(),
			ClientURL: strings.Replace(address, "2380", "2379", 1), PeerURL: address, ServerTLS: files, PeerTLS: files,
		}.WithDefaults()
		e := must.Get(embedConfig(t.Context(), cfg, startPlan{}, zap.NewNop()))(t)
		if e.PeerTLSInfo.SkipClientSANVerify != ipv6 || !slices.Equal(e.PeerTLSInfo.AllowedHostnames, []string{etcdconf.PeerCertName}) {
			t.Errorf("%s: peers are checked by %+v", address, e.PeerTLSInfo)
		}
		if ipv6 && e.ServerFeatureGate.Enabled(features.SetMemberLocalAddr) {
			t.Errorf("%s: etcd is to dial from it", address)
		}
	}
}
