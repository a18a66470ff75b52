package etcdcluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"net/url"
	"path/filepath"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
)

// Defaults of Config.
const (
	DefaultHeartbeat    = 100 * time.Millisecond // etcd's own
	DefaultElection     = time.Second            // etcd's own
	DefaultQuota        = 8 << 30                // the most that etcd's documentation advises
	DefaultCloseTimeout = 10 * time.Second
	DefaultMoveTimeout  = 5 * time.Second
)

// peerCertName is a name in every member's certificate. The etcd CA also signs the certificates
// of clients (the API servers and this tool), which have no host names. So clients cannot speak
// Raft at the peer port.
const peerCertName = "localhost"

// Config describes a member. Name, Cluster, DataDir, StateDir, ClientURL and PeerURL are
// required.
type Config struct {
	Name     string // of the member: the master's name
	Cluster  string // the cluster's name
	DataDir  string // etcd's own folder; created if it is missing
	StateDir string // the folder for the intent and the lock, outside DataDir; must exist

	// ClientURL and PeerURL are where the member listens, and where others reach it:
	// https://IP:PORT, or http:// for loopback addresses only.
	ClientURL, PeerURL string
	// MetricsURL is http://IP:PORT for /metrics, /livez and /readyz, on a
	// loopback address. Empty: none.
	MetricsURL string
	// LocalAddress is IP:PORT, on a loopback address, for this master's API server; see
	// standin.StandIn. Empty: the API server uses ClientURL.
	LocalAddress string
	ServerTLS    TLSFiles // for clients; required with https
	PeerTLS      TLSFiles // for the other members; required with https
	// ClientTLS is for the connection to another member, which answers this one's clients while
	// this one is defragmented. The certificate must allow all writes. Without it the clients
	// wait.
	ClientTLS TLSFiles

	Heartbeat time.Duration // default 100ms; at least the round-trip time between masters. With less, a dead leader is noticed sooner, but a busy one may seem dead
	Election  time.Duration // default 1s; 5 to 50 times Heartbeat
	Quota     int64         // bytes; default 8 GiB. A full database accepts only reads and deletes
	NoFsync   bool          // a power cut loses data; for tests only

	Kubernetes KubernetesKeys // the keys that only API servers may write

	Disabled []config.Addition // the additions to upstream's etcd that are off

	// Generations returns in which generation of the cluster the other masters are, as far as
	// they answer at once. Nil: a member of an earlier generation does not notice, and
	// continues.
	Generations func(context.Context) []ReportedGeneration
	Others      int // the number of other masters
	// Histories returns how the other masters' logs compare with own, as far as they answer. Nil: disks
	// that were rolled back can outvote this member's.
	Histories func(ctx context.Context, own History) []History

	// CloseTimeout is how long Run waits for the server to close. Default 10s.
	CloseTimeout time.Duration
	// MoveTimeout is how long a stopping leader may take to hand its leadership over. Default
	// 5s.
	MoveTimeout time.Duration

	// Notify sends the service's state in the format of sd_notify (READY=1, STATUS=…); nil: to
	// nobody.
	Notify func(state string)
	// WatchdogEvery is how often to send WATCHDOG=1, each after a read that the member has
	// answered. Zero: never.
	WatchdogEvery time.Duration

	Logger     *slog.Logger          // nil: nothing is logged
	Registerer prometheus.Registerer // nil: no metrics of hactl; etcd's own are in the default registry
}

// TLSFiles names the PEM files of a certificate, its key, and the CA of the other side's
// certificate.
type TLSFiles struct{ Cert, Key, CA string }

// FromConfig returns the Config of the master with the given name. The caller sets Logger,
// Notify, WatchdogEvery and Registerer.
func FromConfig(c *config.Cluster, l layout.Layout, name string) (Config, error) {
	m, ok := c.MasterByName(name)
	if !ok {
		return Config{}, fmt.Errorf("the configuration has no master %q", name)
	}
	pki := func(name string) TLSFiles {
		return TLSFiles{
			Cert: filepath.Join(l.PKI(), "etcd", name+".crt"),
			Key:  filepath.Join(l.PKI(), "etcd", name+".key"),
			CA:   filepath.Join(l.PKI(), "etcd", "ca.crt"),
		}
	}
	return Config{
		Name: m.Name, Cluster: c.Name, DataDir: l.EtcdData(), StateDir: l.State(),
		ClientURL: m.EtcdClientURL(), PeerURL: m.EtcdPeerURL(),
		MetricsURL:   fmt.Sprintf("http://%s", net.JoinHostPort(m.MetricsAddress(), fmt.Sprint(config.EtcdMetricsPort))),
		LocalAddress: c.EtcdLocalAddress(m),
		ServerTLS:    pki("server"), PeerTLS: pki("peer"),
		ClientTLS: TLSFiles{
			Cert: filepath.Join(l.PKI(), "apiserver-etcd-client.crt"),
			Key:  filepath.Join(l.PKI(), "apiserver-etcd-client.key"),
			CA:   filepath.Join(l.PKI(), "etcd", "ca.crt"),
		},
		Heartbeat: c.Etcd.Heartbeat, Election: c.Etcd.Election, Quota: int64(c.Etcd.Quota),
		Kubernetes: KubernetesKeysOf(c), Others: len(c.Masters) - 1, Disabled: c.Etcd.Disabled(),
	}, nil
}

// Uses reports whether an addition to upstream's etcd is on.
func (c Config) Uses(a config.Addition) bool { return !slices.Contains(c.Disabled, a) }

// ClientFiles returns the files of hactl's own etcd client on a master.
func ClientFiles(l layout.Layout) TLSFiles {
	dir := filepath.Join(l.PKI(), "etcd")
	return TLSFiles{
		Cert: filepath.Join(dir, "healthcheck-client.crt"),
		Key:  filepath.Join(dir, "healthcheck-client.key"),
		CA:   filepath.Join(dir, "ca.crt"),
	}
}

// Peers returns the members of the configuration's masters.
func Peers(c *config.Cluster) []Peer {
	var ps []Peer
	for _, m := range c.Masters {
		ps = append(ps, Peer{Name: m.Name, URL: m.EtcdPeerURL()})
	}
	return ps
}

func (c Config) withDefaults() Config {
	def := func(d *time.Duration, v time.Duration) {
		if *d == 0 {
			*d = v
		}
	}
	def(&c.Heartbeat, DefaultHeartbeat)
	def(&c.Election, DefaultElection)
	def(&c.CloseTimeout, DefaultCloseTimeout)
	def(&c.MoveTimeout, DefaultMoveTimeout)
	if c.Quota == 0 {
		c.Quota = DefaultQuota
	}
	if c.Notify == nil {
		c.Notify = func(string) {}
	}
	if c.Logger == nil {
		c.Logger = logging.Discard()
	}
	return c
}

func (c Config) validate() error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf("etcdcluster: "+format, args...)) }
	for field, v := range map[string]string{"Name": c.Name, "Cluster": c.Cluster, "DataDir": c.DataDir, "StateDir": c.StateDir} {
		if v == "" {
			bad("%s is missing", field)
		}
	}
	if c.DataDir != "" && c.DataDir == c.StateDir {
		bad("DataDir and StateDir are the same folder %s: the intent must outlive the data", c.DataDir)
	}
	for field, u := range map[string]struct {
		url   string
		files TLSFiles
	}{"ClientURL": {c.ClientURL, c.ServerTLS}, "PeerURL": {c.PeerURL, c.PeerTLS}} {
		parsed, err := parseURL(u.url)
		switch {
		case err != nil:
			bad("%s: %w", field, err)
		case parsed.Scheme == "https" && (u.files.Cert == "" || u.files.Key == "" || u.files.CA == ""):
			bad("%s %s needs a certificate, a key and a CA", field, u.url)
		}
	}
	if c.MetricsURL != "" {
		if u, err := parseURL(c.MetricsURL); err != nil {
			bad("MetricsURL: %w", err)
		} else if u.Scheme != "http" {
			bad("MetricsURL %s: only plain http on a loopback address is offered", c.MetricsURL)
		}
	}
	if c.Heartbeat < time.Millisecond {
		bad("Heartbeat %v: must be at least 1ms", c.Heartbeat)
	}
	if c.Election < 5*c.Heartbeat || c.Election > 50*time.Second {
		bad("Election %v: must be at least 5 times Heartbeat (%v) and at most 50s", c.Election, c.Heartbeat)
	}
	if c.Quota < 0 {
		bad("Quota %d: must not be negative", c.Quota)
	}
	return errors.Join(errs...)
}

// parseURL accepts https://IP:PORT, and http://IP:PORT for loopback addresses.
func parseURL(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil {
		return nil, err
	}
	ap, err := netip.ParseAddrPort(u.Host)
	switch {
	case err != nil:
		return nil, fmt.Errorf("%q: want https://IP:PORT", text)
	case u.Path != "" || u.RawQuery != "" || u.User != nil:
		return nil, fmt.Errorf("%q: want https://IP:PORT and nothing more", text)
	case u.Scheme == "https", u.Scheme == "http" && ap.Addr().IsLoopback():
		return u, nil
	default:
		return nil, fmt.Errorf("%q: must be https, for %s is not a loopback address", text, ap.Addr())
	}
}
