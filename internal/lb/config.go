package lb

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/lb/dataplane"
	"github.com/hactl/hactl/internal/lb/pool"
)

// CheckKind is a way to check whether backends are ready.
type CheckKind string

// The kinds of check.
const (
	CheckHTTPS CheckKind = "https" // GET Path over verified TLS returns 200
	CheckTCP   CheckKind = "tcp"   // the backend accepts a connection
	CheckNone  CheckKind = "none"  // always ready; if a connect fails, another backend is still tried
)

// Check configures the health checks.
type Check struct {
	Kind CheckKind // default https
	Path string    // for https; default /readyz
	// Roots returns the CA certificates that verify the backends; required for https. It is
	// called for each handshake.
	Roots func() *x509.CertPool
	Name  string // the name that certificates must have; default kubernetes
	// Certificate and Token return credentials for servers that do not answer anonymous
	// requests. They are called for each handshake and each probe; nil: no credentials.
	Certificate func() *tls.Certificate
	Token       func() string
	Files       *CheckFiles   // the files that these functions read, to report bad ones; nil: no files
	Every       time.Duration // default 500ms
	Timeout     time.Duration // default 1s; together with Every it limits how long a frozen backend counts as ready
	Rise        int           // default 1
	Fall        int           // default 2
	// Admitted says that the backends admit the checks once they have started, as hactl's own do. Otherwise
	// clients only wait for the start of a backend that has been ready before.
	Admitted bool
}

// Config configures a Balancer. Listeners and Source are required.
type Config struct {
	Listeners []*os.File // listening sockets; the balancer closes them
	Source    Source
	Check     Check
	Algorithm pool.Algorithm // default least-conn
	Zone      string         // the own zone, for local-first
	// Generation returns the only generation of the cluster to serve, as the backends' certificates
	// name it. It is called each second. Nil, or without known: see pool.GenerationChoice.
	Generation func() (id string, known bool)
	// Master says that the backend called Name runs on this machine. If the balancer reaches no other
	// one, it tells the balancers that follow it; see distress.go.
	Master bool
	// MastersPort is the port of those balancers on the backends' machines; 0: they are not followed.
	MastersPort int
	// Data sets limits and times of the data path. The balancer itself sets Router, Logger,
	// Greeting and Hello: ClientHellos are replayed if the check is https.
	Data dataplane.Config
	// ReplayPlain turns replay on for the checks tcp and none, too; see dataplane.Config.
	ReplayPlain bool
	// Rebalance is the share of all connections that may be moved each second after a backend
	// has returned; negative: none. Default 0.01 for CheckHTTPS, and none for other checks,
	// because not every service's clients reconnect automatically.
	Rebalance float64
	// SlowStart is how long a returned backend gets less than its share, because a cold API
	// server first fills its watch caches; default 10s, negative: none.
	SlowStart time.Duration
	// DrainTimeout is how long connections may continue when the balancer stops; default 10s.
	// Quiet ones are closed at once or, if a successor has taken over, one after the other in
	// the second half of that time.
	DrainTimeout time.Duration
	// Held says that a service manager also has the listening sockets, so that new clients wait
	// there for the next balancer when this one stops. To keep their wait short, this one
	// serves new clients until its old connections have finished, and then stops within
	// finalGrace.
	Held      bool
	StateFile string // keeps the last good list, and which backends are drained; empty: not kept
	// Fixed says that Source has the right list at each start, so StateFile keeps only which
	// backends are drained, and exists only while there are any.
	Fixed bool
	// Drained are the drained backends that a predecessor hands over; nil: use those in
	// StateFile.
	Drained     []string
	SourceName  string                // identifies Source: a list kept from another source is not used
	AdminSocket string                // path of the admin API; empty: none
	Successor   bool                  // a predecessor hands over to this balancer, which replaces its admin socket
	Starting    []string              // the addresses of the backends whose start that predecessor still awaited
	Registerer  prometheus.Registerer // nil: no metrics
	Logger      *slog.Logger          // nil: nothing is logged
	// Notify sends a message to the service manager, as sd_notify does; nil: there is none.
	Notify func(state string)
	// Watchdog is the time within which Notify must be called with WATCHDOG=1; 0: no watchdog.
	Watchdog time.Duration
	Name     string        // of this balancer in its status; default: the host's name
	Resolver *net.Resolver // looks up the host names of backends; default net.DefaultResolver
	// ResolveEvery is how often host names are looked up again; default 30s. With less, a
	// server that has moved is found sooner, at the cost of more queries.
	ResolveEvery time.Duration
}

func (c Config) withDefaults() (Config, error) {
	c.Check.Kind = cmp.Or(c.Check.Kind, CheckHTTPS)
	c.Check.Every = cmp.Or(c.Check.Every, 500*time.Millisecond)
	c.Check.Timeout = cmp.Or(c.Check.Timeout, time.Second)
	c.SlowStart = cmp.Or(c.SlowStart, 10*time.Second)
	c.DrainTimeout = cmp.Or(c.DrainTimeout, 10*time.Second)
	c.ResolveEvery = cmp.Or(c.ResolveEvery, 30*time.Second)
	c.Check.Rise = cmp.Or(c.Check.Rise, 1)
	c.Check.Fall = cmp.Or(c.Check.Fall, 2)
	if c.Rebalance == 0 && c.Check.Kind == CheckHTTPS {
		c.Rebalance = 0.01
	}
	if c.Rebalance > 0 {
		// Young connections are mostly those of commands, which end by themselves and may not resume
		// a watch. This is 75 s by default, so that loads are still even after two minutes.
		c.Data.MoveAfter = min(time.Duration(0.75/c.Rebalance*float64(time.Second)), 75*time.Second)
	}
	c.Logger = cmp.Or(c.Logger, logging.Discard())
	if c.Notify == nil {
		c.Notify = func(string) {}
	}
	if c.Generation == nil {
		c.Generation = func() (string, bool) { return "", false }
	}
	c.Resolver = cmp.Or(c.Resolver, net.DefaultResolver)
	if c.Name == "" {
		c.Name, _ = os.Hostname()
	}
	var err error
	if c.Algorithm, err = pool.ParseAlgorithm(string(c.Algorithm)); err != nil {
		return c, err
	}
	c.Data.Hello = c.Check.Kind == CheckHTTPS || c.ReplayPlain
	c.Data.ReplayPlain = c.ReplayPlain
	if c.Master {
		c.Data.Greeting = distressGreeting
	}
	return c, c.validate()
}

func (c Config) validate() error {
	var errs []error
	bad := func(cond bool, format string, args ...any) {
		if cond {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	k := c.Check
	bad(len(c.Listeners) == 0, "no address to listen on")
	bad(c.Source == nil, "no source of backends")
	bad(k.Kind != CheckHTTPS && k.Kind != CheckTCP && k.Kind != CheckNone, "check %q: want https, tcp or none", k.Kind)
	bad(k.Kind == CheckHTTPS && k.Roots == nil, "check https: no CA to verify the backends with")
	bad(k.Path != "" && k.Path[0] != '/', "check path %q: want a path that begins with /", k.Path)
	bad(k.Every < 10*time.Millisecond, "check interval %v: want at least 10ms", k.Every)
	bad(k.Timeout < 10*time.Millisecond, "check timeout %v: want at least 10ms", k.Timeout)
	bad(k.Timeout > 20*k.Every, "check timeout %v: want at most 20 intervals of %v", k.Timeout, k.Every)
	bad(k.Rise < 1 || k.Rise > 100, "check rise %d: want 1 to 100", k.Rise)
	bad(k.Fall < 1 || k.Fall > 100, "check fall %d: want 1 to 100", k.Fall)
	bad(c.Rebalance > 1, "rebalance %v: want at most 1 (all connections in a second)", c.Rebalance)
	bad(c.Algorithm == pool.LocalFirst && c.Zone == "", "algorithm local-first: the own zone is missing")
	bad(c.DrainTimeout < 0, "drain timeout %v: want 0 or more", c.DrainTimeout)
	bad(c.ResolveEvery < time.Millisecond, "resolve every %v: want at least 1ms", c.ResolveEvery)
	return errors.Join(errs...)
}

// ParseRate parses a share per second, such as "1%/s" or "0.5%/s". For "0" (none) it returns a
// negative number, as for Config.Rebalance.
func ParseRate(s string) (float64, error) {
	if s == "0" || s == "off" {
		return -1, nil
	}
	num, ok := strings.CutSuffix(s, "%/s")
	v, err := strconv.ParseFloat(num, 64)
	if inRange := v > 0 && v <= 100; !ok || err != nil || !inRange {
		return 0, fmt.Errorf("rate %q: want a share per second such as 1%%/s, or 0", s)
	}
	return v / 100, nil
}
