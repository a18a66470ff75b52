//go:build faults

package vip

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/must"
)

// tap has the times, by the kernel's clock, at which a machine's switch port has received packets about
// the virtual IPs.
type tap struct {
	mu sync.Mutex
	at map[string][]time.Time
}

// The kinds of packets.
const (
	arp           = "ARP packets"
	announcement  = "ARP packets that announce the address" // they also count as arp
	solicitation  = "neighbour solicitations"
	advertisement = "unsolicited neighbour advertisements"
)

func (l *lab) taps() map[*machine]*tap {
	taps := map[*machine]*tap{}
	for _, m := range l.masters {
		taps[m] = m.tap()
	}
	return taps
}

func (m *machine) tap() *tap {
	l, t := m.lab, &tap{at: map[string][]time.Time{}}
	port := must.Get(net.InterfaceByName(m.port()))(l)
	fd := must.Get(unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0))(l)
	all := binary.NativeEndian.Uint16([]byte{0, unix.ETH_P_ALL})
	must.Do(l, errors.Join(unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TIMESTAMPNS, 1), unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: all, Ifindex: port.Index})))
	file := os.NewFile(uintptr(fd), m.port())
	l.Cleanup(func() { _ = file.Close() })
	raw := must.Get(file.SyscallConn())(l)
	go func() {
		frame, control := make([]byte, 128), make([]byte, 64)
		_ = raw.Read(func(fd uintptr) bool { // until the file is closed
			for {
				n, _, _, _, err := unix.Recvmsg(int(fd), frame, control, 0)
				if err != nil {
					return false
				}
				if kind := l.kindOf(frame[:n]); kind != "" && net.HardwareAddr(frame[6:12]).String() == m.mac() {
					stamp := (*unix.Timespec)(unsafe.Pointer(&control[unix.CmsgLen(0)]))
					t.mu.Lock()
					t.at[kind] = append(t.at[kind], time.Unix(stamp.Unix()))
					if kind == announcement {
						t.at[arp] = append(t.at[arp], time.Unix(stamp.Unix()))
					}
					t.mu.Unlock()
				}
			}
		})
	}()
	return t
}

// kindOf leaves out the test's own address resolution, and that of the masters' own addresses.
func (l *lab) kindOf(frame []byte) string {
	is := func(at int, address string) bool {
		want := netip.MustParseAddr(address).AsSlice()
		return len(frame) >= at+len(want) && slices.Equal(frame[at:at+len(want)], want)
	}
	switch ether := binary.BigEndian.Uint16(frame[12:]); {
	case ether == unix.ETH_P_ARP && is(28, l.v4) && is(38, l.v4):
		return announcement
	case ether == unix.ETH_P_ARP && (is(28, l.v4) || is(38, l.v4)) && !is(38, l.ip4(1)):
		return arp
	case ether != unix.ETH_P_IPV6 || !is(62, l.v6) || frame[20] != unix.IPPROTO_ICMPV6:
	case frame[54] == 135 && frame[38] == 0xff: // the kernel checks a known neighbour by unicast
		return solicitation
	case frame[54] == 136 && is(38, "ff02::1"):
		return advertisement
	}
	return ""
}

func (t *tap) times(kind string) []time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.at[kind])
}

// peak returns the most packets of a kind in any second.
func (t *tap) peak(kind string) (most int) {
	times, first := t.times(kind), 0
	for i, at := range times {
		for at.Sub(times[first]) >= time.Second {
			first++
		}
		most = max(most, i-first+1)
	}
	return most
}

// sends waits until a machine has sent so many more packets of a kind.
func (l *lab) sends(t *tap, more int, kind string) {
	l.Helper()
	want := len(t.times(kind)) + more
	l.await(kind, func() error {
		if got := len(t.times(kind)); got < want {
			return fmt.Errorf("%d of %d", got, want)
		}
		return nil
	})
}

// Switches with ARP inspection shut a port that sends more than 15 ARP packets in a second. RFC 4861 wants a
// second between two solicitations, and between two unsolicited advertisements.
func TestFewPacketsReachTheSwitch(t *testing.T) {
	t.Run("IPv4 first", func(t *testing.T) { fewPackets(newLab(t, "")) })
	t.Run("IPv6 first", func(t *testing.T) { // the others only listen for the first address
		l := newLab(t, "")
		for _, m := range l.masters {
			file := layout.Layout{Root: m.root()}.ConfigFile()
			text := must.Get(os.ReadFile(file))(l)
			must.Do(l, atomicfile.Write(file, bytes.Replace(text, []byte(l.v4+","+l.v6), []byte(l.v6+","+l.v4), 1), 0o600))
		}
		fewPackets(l)
	})
}

func fewPackets(l *lab) {
	taps := l.taps()
	l.startAll()
	first := l.settled()
	l.sends(taps[first], 6, arp)
	first.cutOff()
	first.stopping.Store(true) // its API server is on the test's address, which the others still reach
	second := l.holder(first)
	if !strings.Contains(l.read("log"), "the holder has fallen silent") {
		l.Error("the others waited for the lease to expire")
	}
	l.sends(taps[second], 4, arp) // its advertisements are over
	first.connect()
	first.stopping.Store(false)
	l.sends(taps[second], 1, advertisement)                                  // for the neighbours that were cut off, too
	l.settled().block("meta l4proto { icmp, ipv6-icmp } @th,0,8 { 8, 128 }") // without pings, the others ask
	l.sends(taps[l.holder()], 6, arp)
	for m, tap := range taps {
		for kind, most := range map[string]int{arp: 4, solicitation: 1, advertisement: 1} {
			l.Logf("measure: %s: %d %s, at most %d in a second", m.name, len(tap.times(kind)), kind, tap.peak(kind))
			if tap.peak(kind) > most {
				l.Errorf("%s has sent more than %d %s in a second", m.name, most, kind)
			}
		}
	}
}

// A firewall parts the holder from the other masters, but not from its clients. It does not answer pings, and
// yet nobody may take the address while it is there.
func TestAFirewallMakesNoSecondHolder(t *testing.T) {
	l := newLab(t, "")
	l.startAll()
	first := l.settled()
	before := len(l.read("log"))
	first.block("ip saddr != " + l.ip4(1))
	l.holder(first)
	log := l.read("log")[before:]
	// The removal follows this line at once.
	if before, _, ok := strings.Cut(log, "the virtual IP is removed"); !ok || strings.Contains(before, "the virtual IP is added") {
		t.Error("another master has added the address before the holder removed it")
	}
}

// block drops the incoming packets that match.
func (m *machine) block(match string) {
	m.sh("nft 'add table inet t; add chain inet t c { type filter hook input priority 0; }; add rule inet t c iif eth0 " + match + " drop'")
}
