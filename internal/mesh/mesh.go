package mesh

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"time"

	"github.com/hashicorp/memberlist"
)

// These times are for 3 to 7 masters in one network. The library's defaults are for thousands
// of nodes.
const (
	// ProbeEvery is the time between two probes. Each probe goes to the next peer, so with 3
	// masters each peer is probed once a second.
	ProbeEvery   = 500 * time.Millisecond
	ProbeTimeout = 250 * time.Millisecond

	// A peer that failed a probe has suspicionMult times ProbeEvery, 2 s, to answer before it
	// counts as dead. With 5 or more masters, two others must agree; if they do not, it takes
	// suspicionMax times as long.
	suspicionMult = 4
	suspicionMax  = 3

	// StreamTimeout bounds each exchange over TCP.
	StreamTimeout = 3 * time.Second
)

// Config is the configuration of one node of a mesh.
type Config struct {
	Name    string // unique in the mesh
	Cluster string // the label; clusters with different names never mix
	Bind    string // IP:PORT to listen on and to advertise, UDP and TCP
	Key     []byte // 16, 24 or 32 bytes, the same on all nodes
	// Accepted are further keys with which other nodes may encrypt, while Key is being replaced.
	Accepted [][]byte
	// Peers are the addresses (IP:PORT) of known nodes. Connections from other addresses cannot
	// crowd theirs out.
	Peers []string
	// PushPullEvery is the time between two full exchanges with one peer, over TCP.
	PushPullEvery time.Duration
	// IntervalFactor multiplies ProbeEvery, and the time between other messages, for this node; 0 means
	// 1.
	IntervalFactor int

	Events memberlist.EventDelegate // is not called after the shutdown; may be nil

	Logger    *slog.Logger
	OnWarning func() // called for each warning and error that memberlist logs
	// Quiet logs those at the level debug. It is for commands, which report failures themselves:
	// memberlist also logs an error whenever a peer, or this node, is just starting or leaving.
	Quiet bool

	// Wrap lets tests cut the network; nil in production.
	Wrap func(memberlist.NodeAwareTransport) memberlist.Transport
}

// Validate returns all errors of c.
func (c Config) Validate() error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if c.Name == "" {
		bad("Name is missing")
	}
	if c.Cluster == "" || len(c.Cluster) > memberlist.LabelMaxSize {
		bad("Cluster %q: want 1 to %d bytes", c.Cluster, memberlist.LabelMaxSize)
	}
	if _, err := netip.ParseAddrPort(c.Bind); err != nil {
		bad("Bind %q: want IP:PORT", c.Bind)
	}
	if err := memberlist.ValidateKey(c.Key); err != nil {
		bad("Key has %d bytes, want 16, 24 or 32", len(c.Key))
	}
	return errors.Join(errs...)
}

// MemberlistConfig returns a configuration for memberlist.Create, without other delegates. c must be valid.
// The listeners are open already, and memberlist.Create takes them over.
func (c Config) MemberlistConfig() (*memberlist.Config, error) {
	addr := netip.MustParseAddrPort(c.Bind)
	m := memberlist.DefaultLANConfig()
	m.Name, m.Label = c.Name, c.Cluster
	m.BindAddr, m.BindPort = addr.Addr().String(), int(addr.Port())
	m.AdvertiseAddr, m.AdvertisePort = m.BindAddr, m.BindPort
	var err error
	if m.Keyring, err = memberlist.NewKeyring(c.Accepted, c.Key); err != nil {
		return nil, err
	}
	m.GossipVerifyIncoming, m.GossipVerifyOutgoing = true, true
	m.EnableCompression = false // the messages are small
	m.ProbeInterval, m.ProbeTimeout = ProbeEvery, ProbeTimeout
	if c.IntervalFactor > 1 {
		m.ProbeInterval *= time.Duration(c.IntervalFactor)
		m.GossipInterval *= time.Duration(c.IntervalFactor)
	}
	m.SuspicionMult, m.SuspicionMaxTimeoutMult = suspicionMult, suspicionMax
	m.AwarenessMaxMultiplier = 4 // a busy machine probes up to 4 times slower
	m.PushPullInterval, m.TCPTimeout = c.PushPullEvery, StreamTimeout
	m.Logger = libraryLogger(c.Logger, c.OnWarning, c.Quiet)
	t, err := memberlist.NewNetTransport(&memberlist.NetTransportConfig{
		BindAddrs: []string{m.BindAddr}, BindPort: m.BindPort, Logger: m.Logger,
	})
	if err != nil {
		return nil, err
	}
	gate := &events{to: c.Events}
	m.Events = gate
	limited := newLimiter(silencer{t, m.Logger, gate}, c.Peers)
	m.Transport = limited
	if c.Wrap != nil {
		m.Transport = c.Wrap(limited)
	}
	return m, nil
}

// Jitter returns d ± 25 %, so that machines that lost each other do not all try to reconnect at
// the same moment.
func Jitter(d time.Duration) time.Duration {
	return time.Duration(float64(d) * (0.75 + rand.Float64()/2))
}

// Address returns a node's IP:PORT.
func Address(node *memberlist.Node) string {
	return (&net.TCPAddr{IP: node.Addr, Port: int(node.Port)}).String()
}
