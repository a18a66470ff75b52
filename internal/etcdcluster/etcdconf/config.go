package etcdconf

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.etcd.io/etcd/client/pkg/v3/transport"

	"github.com/hactl/hactl/internal/base/localnet"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
)

// Defaults of Config.
const (
	DefaultHeartbeat    = 100 * time.Millisecond // etcd's own
	DefaultElection     = time.Second            // etcd's own
	DefaultQuota        = 8 << 30                // the most that etcd's documentation advises
	DefaultCloseTimeout = 10 * time.Second
)

// MoveTimeout is how long a leader may take to hand its leadership over.
const MoveTimeout = 5 * time.Second

// PeerCertName is a name in every member's certificate. The etcd CA also signs the certificates
// of clients (the API servers and this tool), which have no host names. So clients cannot speak
// Raft at the peer port.
const PeerCertName = "localhost"

// Config describes a member. Name, Cluster, DataDir, StateDir, ClientURL and PeerURL are
// required.
type Config struct {
	Name     string // of the member: the master's name
	Cluster  string // the cluster's name
	DataDir  string // etcd's own directory; created if it is missing
	StateDir string // the directory for the intent and the lock, outside DataDir; must exist

	Commands layout.Commands // for hints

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
	// ClientTLS is for the connection to another member, which answers this member's clients while this member is
	// defragmented. The certificate must allow all writes. Without ClientTLS the clients wait.
	ClientTLS TLSFiles

	// With a shorter Heartbeat, a dead leader is noticed sooner, but a busy leader may seem dead.
	Heartbeat time.Duration // default 100ms; at least the round-trip time between masters
	Election  time.Duration // default 1s; 5 to 50 times Heartbeat
	Quota     int64         // bytes; default 8 GiB. A full database accepts only reads and deletes
	NoFsync   bool          // a power cut loses data; for tests only

	Kubernetes KubernetesKeys // the keys that only API servers may write

	Disabled []config.Addition // the additions to upstream's etcd that are off

	// Generations returns in which generation of the cluster the other masters are, as far as
	// they answer immediately. Nil: a member of an earlier generation does not notice, and
	// continues.
	Generations func(context.Context) []etcddata.ReportedGeneration
	Others      int // the number of other masters
	// Histories returns how the other masters' logs compare with own, as far as they answer. Nil: disks
	// that were rolled back can outvote this member's.
	Histories func(ctx context.Context, own etcddata.History) []etcddata.History

	// CloseTimeout is how long Run waits for the server to close. Default 10s.
	CloseTimeout time.Duration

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
	return Config{
		Name: m.Name, Cluster: c.Name, DataDir: l.EtcdData(), StateDir: l.State(), Commands: l.Commands(),
		ClientURL: m.EtcdClientURL(), PeerURL: m.EtcdPeerURL(),
		MetricsURL:   fmt.Sprintf("http://%s", net.JoinHostPort(m.MetricsAddress(), fmt.Sprint(config.EtcdMetricsPort))),
		LocalAddress: c.EtcdLocalAddress(m),
		ServerTLS:    tlsFiles(l, "etcd/server"), PeerTLS: tlsFiles(l, "etcd/peer"), ClientTLS: tlsFiles(l, "apiserver-etcd-client"),
		Heartbeat: c.Etcd.Heartbeat, Election: c.Etcd.Election, Quota: int64(c.Etcd.Quota),
		Kubernetes: KubernetesKeysOf(c), Others: len(c.Masters) - 1, Disabled: c.Etcd.Disabled(),
	}, nil
}

// Uses reports whether an addition to upstream's etcd is on.
func (c Config) Uses(a config.Addition) bool { return !slices.Contains(c.Disabled, a) }

// ClientFiles returns the files of hactl's own etcd client on a master.
func ClientFiles(l layout.Layout) TLSFiles { return tlsFiles(l, "etcd/healthcheck-client") }

// tlsFiles returns the files of a certificate of etcd's CA. name is a path in the PKI directory, without an extension.
func tlsFiles(l layout.Layout, name string) TLSFiles {
	file := filepath.Join(l.PKI(), name)
	return TLSFiles{Cert: file + ".crt", Key: file + ".key", CA: filepath.Join(l.PKI(), "etcd", "ca.crt")}
}

// Peer returns the member as an intent names it.
func (c Config) Peer() etcddata.Peer { return etcddata.Peer{Name: c.Name, URL: c.PeerURL} }

// Peers returns the members of the configuration's masters.
func Peers(c *config.Cluster) []etcddata.Peer {
	var ps []etcddata.Peer
	for _, m := range c.Masters {
		ps = append(ps, etcddata.Peer{Name: m.Name, URL: m.EtcdPeerURL()})
	}
	return ps
}

// WithDefaults returns c with the defaults in place of zero values.
func (c Config) WithDefaults() Config {
	c.Heartbeat = cmp.Or(c.Heartbeat, DefaultHeartbeat)
	c.Election = cmp.Or(c.Election, DefaultElection)
	c.CloseTimeout = cmp.Or(c.CloseTimeout, DefaultCloseTimeout)
	c.Quota = cmp.Or(c.Quota, DefaultQuota)
	if c.Notify == nil {
		c.Notify = func(string) {}
	}
	c.Logger = cmp.Or(c.Logger, logging.Discard())
	return c
}

// Validate returns all mistakes in c, which must have its defaults.
func (c Config) Validate() error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf("etcdcluster: "+format, args...)) }
	for field, v := range map[string]string{"Name": c.Name, "Cluster": c.Cluster, "DataDir": c.DataDir, "StateDir": c.StateDir} {
		if v == "" {
			bad("%s is missing", field)
		}
	}
	if c.DataDir != "" && c.DataDir == c.StateDir {
		bad("DataDir and StateDir are the same directory %s: the intent must outlive the data", c.DataDir)
	}
	for field, u := range map[string]struct {
		url   string
		files TLSFiles
	}{"ClientURL": {c.ClientURL, c.ServerTLS}, "PeerURL": {c.PeerURL, c.PeerTLS}} {
		parsed, err := wire.ParseURL(u.url)
		hasFiles := u.files.Cert != "" && u.files.Key != "" && u.files.CA != ""
		switch {
		case err != nil:
			bad("%s: %w", field, err)
		case parsed.Scheme == "https" && !hasFiles:
			bad("%s %s needs a certificate, a key and a CA", field, u.url)
		}
	}
	if c.MetricsURL != "" {
		if u, err := wire.ParseURL(c.MetricsURL); err != nil {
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

// Window is how many bytes may be under way on a gRPC connection, and on each of its streams. gRPC
// would let it grow up to this size by itself. But for that it measures the connection with a ping
// after nearly each call, which wakes up both sides once more.
const Window = 16 << 20

// Info returns the files in the form that etcd takes.
func (f TLSFiles) Info() transport.TLSInfo {
	if f.Cert == "" {
		return transport.TLSInfo{}
	}
	return transport.TLSInfo{CertFile: f.Cert, KeyFile: f.Key, TrustedCAFile: f.CA, ClientCertAuth: true}
}

// OwnAddress reports whether host is an address of this machine. Behind address translation it
// is not.
func OwnAddress(host string) bool {
	a, err := netip.ParseAddr(host)
	return err == nil && localnet.Has(a)
}

// MaxRequestBytes is the size of the largest request: 1.5 MiB, etcd's default and what Kubernetes expects.
const MaxRequestBytes = 3 << 19

// OwnsAddress reports whether cfg's address is this machine's. If a disk was copied to another
// machine, the copy believes that it is the original, and everything done in its name would
// affect the original. Behind address translation nobody can tell, and the answer is no.
func OwnsAddress(cfg Config) bool {
	host := wire.Hostname(cfg.PeerURL)
	return net.ParseIP(host).IsLoopback() || OwnAddress(host)
}
