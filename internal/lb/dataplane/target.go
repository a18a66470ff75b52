package dataplane

import (
	"fmt"
	"net"
	"net/netip"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Target is a backend for the data path: its address, and counters that the loops update. Make
// it with NewTarget or NewUnixTarget.
type Target struct {
	// Name is for logs and metrics.
	Name string

	family int
	sa     []byte       // ready for connect(2)
	broken atomic.Int32 // attempts that were refused or broken since its last answer
	silent atomic.Int32 // attempts that got no answer at all since its last answer
	slow   atomic.Int64 // until when it counts as slow, as a time since epoch
	held   atomic.Bool  // see hold.go
	per    []targetCounters
	loops  atomic.Int32 // per is zero from this index on
}

// targetCounters are the counters of one loop. Each loop has its own, so that loops do not
// share a cache line.
type targetCounters struct {
	active, total      atomic.Int64
	bytesUp, bytesDown atomic.Int64
	failed, replayed   atomic.Int64
	heard              atomic.Int64 // when the target last sent something, in milliseconds since epoch
	_                  [8]byte
}

// of returns a loop's counters, and marks them as used. So the sums, which each choice of a
// backend needs, can leave out the others.
func (t *Target) of(loop int) *targetCounters {
	for n := t.loops.Load(); int(n) <= loop; n = t.loops.Load() {
		t.loops.CompareAndSwap(n, int32(loop)+1)
	}
	return &t.per[loop]
}

// used returns the counters that may not be zero.
func (t *Target) used() []targetCounters { return t.per[:t.loops.Load()] }

// maxLoops is the greatest number of loops of an engine, and so of targetCounters.
const maxLoops = 64

// NewTarget returns the target at an IP address and port.
func NewTarget(name string, ap netip.AddrPort) (*Target, error) {
	if !ap.IsValid() || ap.Port() == 0 {
		return nil, fmt.Errorf("backend %s: address %s: want an IP address and a port", name, ap)
	}
	t := &Target{Name: name, per: make([]targetCounters, maxLoops)}
	addr := ap.Addr().Unmap()
	if addr.Is4() {
		sa := unix.RawSockaddrInet4{Family: unix.AF_INET, Port: htons(ap.Port()), Addr: addr.As4()}
		t.family, t.sa = unix.AF_INET, bytesOf(unsafe.Pointer(&sa), unsafe.Sizeof(sa))
		return t, nil
	}
	sa := unix.RawSockaddrInet6{Family: unix.AF_INET6, Port: htons(ap.Port()), Addr: addr.As16()}
	if zone := addr.Zone(); zone != "" {
		ifc, err := net.InterfaceByName(zone)
		if err != nil {
			return nil, fmt.Errorf("backend %s: zone %q: %w", name, zone, err)
		}
		sa.Scope_id = uint32(ifc.Index)
	}
	t.family, t.sa = unix.AF_INET6, bytesOf(unsafe.Pointer(&sa), unsafe.Sizeof(sa))
	return t, nil
}

// NewUnixTarget returns the target at a unix socket.
func NewUnixTarget(name, path string) (*Target, error) {
	var sa unix.RawSockaddrUnix
	if path == "" || len(path) >= len(sa.Path) {
		return nil, fmt.Errorf("backend %s: unix socket path of %d bytes: want 1 to %d", name, len(path), len(sa.Path)-1)
	}
	sa.Family = unix.AF_UNIX
	for i := range len(path) {
		sa.Path[i] = int8(path[i])
	}
	n := unsafe.Offsetof(sa.Path) + uintptr(len(path)) + 1
	return &Target{Name: name, family: unix.AF_UNIX, sa: bytesOf(unsafe.Pointer(&sa), n), per: make([]targetCounters, maxLoops)}, nil
}

// Active returns the target's current number of connections, including those being connected.
func (t *Target) Active() int64 {
	var n int64
	per := t.used()
	for i := range per {
		n += per[i].active.Load()
	}
	return n
}

// Streak returns how many attempts have failed since the target's last first byte (or, for
// connections without replay, since it last accepted one): those that were refused or broken,
// and those that got no answer. An overloaded backend does not answer either.
func (t *Target) Streak() (broken, silent int) { return int(t.broken.Load()), int(t.silent.Load()) }

// epoch is when the times of Heard begin. They stay right when the clock of the machine is set.
var epoch = time.Now()

// Heard returns when the target last sent something on any connection, to some milliseconds;
// the zero time if it never did.
func (t *Target) Heard() time.Time {
	var ms int64
	per := t.used()
	for i := range per {
		ms = max(ms, per[i].heard.Load())
	}
	if ms == 0 {
		return time.Time{}
	}
	return epoch.Add(time.Duration(ms) * time.Millisecond)
}

func (t *Target) slowUntil(end time.Time)   { t.slow.Store(int64(end.Sub(epoch))) }
func (t *Target) isSlow(now time.Time) bool { return int64(now.Sub(epoch)) < t.slow.Load() }

// TargetStats are counts since the target was created.
type TargetStats struct {
	Active    int64 // connections now
	Total     int64 // connections sent there, including failed attempts
	BytesUp   int64 // client to backend
	BytesDown int64 // backend to client
	Failed    int64 // attempts that were refused, reset or closed before the first byte
	Replayed  int64 // attempts given up for another backend because no byte came in time
}

// Stats returns the sums of the loops' counters.
func (t *Target) Stats() TargetStats {
	var s TargetStats
	per := t.used()
	for i := range per {
		p := &per[i]
		s.Active += p.active.Load()
		s.Total += p.total.Load()
		s.BytesUp += p.bytesUp.Load()
		s.BytesDown += p.bytesDown.Load()
		s.Failed += p.failed.Load()
		s.Replayed += p.replayed.Load()
	}
	return s
}

func bytesOf(p unsafe.Pointer, n uintptr) []byte {
	return append([]byte(nil), unsafe.Slice((*byte)(p), n)...)
}

func htons(p uint16) uint16 {
	b := [2]byte{byte(p >> 8), byte(p)}
	return *(*uint16)(unsafe.Pointer(&b))
}
