package dataplane

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"runtime"
	"syscall"
	"time"
)

// Router decides where connections go. Several loops call its methods at the same time. They
// must not block.
type Router interface {
	// Pick returns the target for a connection, never one of tried, or nil if none is left.
	Pick(tried []*Target) *Target
	// Alternative returns a target that is worth trying instead of the last of tried, which has
	// not answered in time. It returns nil if that one should get more time.
	Alternative(tried []*Target) *Target
	// Trouble is called when an attempt at t has failed, as a hint to check its health.
	Trouble(t *Target, kind Trouble)
}

// Trouble is how an attempt failed before the backend's first byte.
type Trouble int

// The kinds of Trouble.
const (
	Refused Trouble = iota // connect failed
	Broken                 // reset or end of stream before the first byte
	Silent                 // no first byte in time
	NoPort                 // this machine has no source port left for the backend, which is not the backend's fault
)

// Config configures an Engine. Router is required.
type Config struct {
	Router Router
	Logger *slog.Logger // nil: nothing is logged
	// Virtual lists the listeners' addresses that move between machines; see Vacate. Their connections
	// go to Home first, unless that returns nil, and CloseQuiet does not take them from their target.
	Virtual []netip.AddrPort
	Home    func() *Target // required with Virtual; like the Router, it must not block

	// Hello waits for a complete TLS ClientHello before it chooses a backend, and sends it to
	// another backend if the first does not answer. Without it a backend is connected at once,
	// and another is tried only if the connect fails. Clients that do not speak TLS are
	// forwarded without replay.
	Hello bool
	// ReplayPlain also replays the first bytes of clients that do not speak TLS. It needs
	// Hello, and a protocol in which the client speaks first and its first message may arrive
	// twice.
	ReplayPlain bool
	// Greeting is what a follower sends instead of a ClientHello; see NotifyFollowers. Empty: there are none.
	Greeting string

	// HelloTimeout is how long a client may take to send its ClientHello; default 5s.
	HelloTimeout time.Duration
	// ReplayAfter is how long a backend may take from the connect to its first byte before
	// another is tried. Default 300ms, a hundred times as long as a handshake within a data
	// centre. With less, a busy backend gets unnecessary handshakes; with more, clients wait
	// longer while a backend is frozen.
	ReplayAfter time.Duration
	// AnswerTimeout is the same limit for the last backend that is left; default 10s, which is
	// client-go's limit for a TLS handshake.
	AnswerTimeout time.Duration
	// ReplayBudget is the share of new connections that may be replayed because a backend is
	// silent, besides a burst of 128 for each loop; default 0.2. It prevents twice the
	// handshakes when all backends are slow.
	ReplayBudget float64

	// DeadAfter is how long a backend's machine may acknowledge nothing (neither data nor
	// keep-alive probes) before its connections are considered dead; default 5s, negative:
	// never. A client's machine has six times as long.
	DeadAfter time.Duration

	// MoveAfter is the age below which CloseQuiet does not take a connection from its target.
	MoveAfter time.Duration

	// MaxConns is the greatest number of connections. Default: as many as RLIMIT_NOFILE allows
	// while ReservedFDs are left. At the limit, a client that has sent nothing for 100ms is
	// dropped, or else the new connection.
	MaxConns int
	// MaxConnsPerClient limits the connections from one IP address; 0: no limit.
	MaxConnsPerClient int
	// ReservedFDs are kept for health checks, admin and logs; default 256.
	ReservedFDs int

	// HelloMemory limits the memory for unfinished ClientHellos; default 16 MiB. Beyond it,
	// clients whose own is larger than usual (4 KiB) are dropped. Otherwise, clients that each
	// send almost all of a large one could use 16 KiB for each connection.
	HelloMemory int

	// Loops is the number of loops; default GOMAXPROCS at New.
	Loops int
	// MaxPipes limits the pipes (1 MiB each) for bulk transfers; default 128. When all are in
	// use, bytes are copied instead.
	MaxPipes int
}

func (c Config) withDefaults() (Config, error) {
	c.HelloTimeout = cmp.Or(c.HelloTimeout, 5*time.Second)
	c.ReplayAfter = cmp.Or(c.ReplayAfter, 300*time.Millisecond)
	c.AnswerTimeout = cmp.Or(c.AnswerTimeout, 10*time.Second)
	c.DeadAfter = cmp.Or(c.DeadAfter, 5*time.Second)
	c.ReplayBudget = cmp.Or(c.ReplayBudget, 0.2)
	c.Loops = cmp.Or(c.Loops, min(runtime.GOMAXPROCS(0), maxLoops))
	c.ReservedFDs = cmp.Or(c.ReservedFDs, 256)
	c.MaxPipes = cmp.Or(c.MaxPipes, 128)
	c.HelloMemory = cmp.Or(c.HelloMemory, 16<<20)
	if c.MaxConns == 0 {
		n, err := fdConns(c.ReservedFDs + 2*c.MaxPipes)
		if err != nil {
			return c, err
		}
		c.MaxConns = n
	}
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	return c, c.validate()
}

func (c Config) validate() error {
	var errs []error
	bad := func(cond bool, format string, args ...any) {
		if cond {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	bad(c.Router == nil, "router: missing")
	bad(c.HelloTimeout < time.Millisecond, "hello timeout %v: want at least 1ms", c.HelloTimeout)
	bad(c.ReplayAfter < time.Millisecond, "replay after %v: want at least 1ms", c.ReplayAfter)
	bad(c.AnswerTimeout < c.ReplayAfter, "answer timeout %v: want at least the replay time, %v", c.AnswerTimeout, c.ReplayAfter)
	bad(c.DeadAfter > 0 && c.DeadAfter < 2*time.Second, "dead after %v: want at least 2s, or a negative value for never", c.DeadAfter)
	bad(c.ReplayBudget < 0 || c.ReplayBudget > 1, "replay budget %v: want 0 to 1", c.ReplayBudget)
	bad(c.Loops < 1 || c.Loops > maxLoops, "loops %d: want 1 to %d", c.Loops, maxLoops)
	bad(c.MaxConns < 1, "max conns %d: want at least 1", c.MaxConns)
	bad(c.MaxConnsPerClient < 0, "max conns per client %d: want 0 (no limit) or more", c.MaxConnsPerClient)
	bad(c.HelloMemory < c.Loops*(MaxHello+1), "hello memory %d: want at least %d for each of %d loops", c.HelloMemory, MaxHello+1, c.Loops)
	bad(c.MaxPipes < 1, "max pipes %d: want at least 1", c.MaxPipes)
	bad(c.ReplayPlain && !c.Hello, "replay of plain clients needs hello mode")
	return errors.Join(errs...)
}

// fdConns returns how many connections, with two file descriptors each, the process may have
// besides reserved descriptors.
func fdConns(reserved int) (int, error) {
	var lim syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &lim); err != nil {
		return 0, fmt.Errorf("read the limit of open files: %w", err)
	}
	n := (int64(min(lim.Cur, 1<<30)) - int64(reserved)) / 2
	if n < 1 {
		return 0, fmt.Errorf("limit of open files is %d: want more than %d", lim.Cur, reserved+2)
	}
	return int(n), nil
}
