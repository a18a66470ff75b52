package probe

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/netip"
	"net/rpc"
	"net/rpc/jsonrpc"
	"sync"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/net/ipv4"
	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/latest"
	"github.com/hactl/hactl/internal/ops/preflight"
)

const (
	// prefix begins each datagram.
	prefix    = "hactl probe "
	udpHeader = 8
	// dialTime lets the kernel repeat a lost packet twice, after one second and after two more.
	dialTime  = 4 * time.Second
	awaitTime = time.Second
	// maxSilence frees the ports after a connection was lost, which sshd may take hours to notice.
	maxSilence = time.Minute
)

// Ready is what a machine can observe.
type Ready struct {
	Listening  []netip.AddrPort // TCP
	UDP4, UDP6 bool
	Firewall   string // as preflight.ActiveFirewall names it
}

// Packet is one attempt of a flow.
type Packet struct {
	preflight.Flow
	Token string // identifies a datagram
}

// Outcome is what the sender knows of a Packet.
type Outcome struct {
	Blocked string // why it has certainly failed; empty: it may not have
	Refused bool
}

// service has the calls. Later releases must keep them, since a desk may be newer or older than a machine.
type service struct {
	ctx     context.Context // ends the sockets
	readers sync.WaitGroup
	arrived sync.Map // a channel for each token
}

// watched is a connection whose input keeps a timer from expiring.
type watched struct {
	io.ReadWriteCloser
	silence *time.Timer
}

func (w watched) Read(p []byte) (int, error) {
	defer w.silence.Reset(maxSilence)
	return w.ReadWriteCloser.Read(p)
}

// Serve answers a Client until the connection or ctx ends, or until not even white space has arrived for a
// minute. Then all its ports are free again.
func Serve(ctx context.Context, conn io.ReadWriteCloser) error {
	ctx, cancel := context.WithCancel(ctx)
	s, server := &service{ctx: ctx}, rpc.NewServer()
	defer s.readers.Wait()
	defer cancel()
	if err := server.RegisterName("Probe", s); err != nil {
		return err
	}
	go func() { // reading the standard input cannot be interrupted
		server.ServeCodec(jsonrpc.NewServerCodec(watched{conn, time.AfterFunc(maxSilence, cancel)}))
		cancel()
	}()
	<-ctx.Done()
	return nil
}

// Listen accepts connections at those of the ports that are free, and begins to watch for datagrams.
func (s *service) Listen(ports []netip.AddrPort, r *Ready) error {
	for _, p := range ports {
		l, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(p))
		if err != nil {
			continue
		}
		r.Listening = append(r.Listening, p)
		s.keep(l, func() error {
			conn, err := l.Accept()
			if err == nil {
				_ = conn.Close()
			}
			return err
		})
	}
	// The filter sees an IPv4 packet from its IP header on, and an IPv6 packet from its UDP header on.
	r.UDP4 = s.watch("ip4:17", bpf.LoadMemShift{}) == nil
	r.UDP6 = s.watch("ip6:17", bpf.LoadConstant{Dst: bpf.RegX}) == nil
	r.Firewall = preflight.ActiveFirewall(s.ctx)
	return nil
}

// keep calls read until the service ends, and then closes the socket.
func (s *service) keep(socket io.Closer, read func() error) {
	context.AfterFunc(s.ctx, func() { _ = socket.Close() })
	s.readers.Go(func() {
		for !errors.Is(read(), net.ErrClosed) { // the work is in the condition
		}
	})
}

// watch records the datagrams of one family. Without its filter, a busy node's VXLAN traffic would crowd them out.
func (s *service) watch(network string, findHeader bpf.Instruction) error {
	filter, err := bpf.Assemble([]bpf.Instruction{
		findHeader,
		bpf.LoadIndirect{Off: udpHeader, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: binary.BigEndian.Uint32([]byte(prefix)), SkipFalse: 1},
		bpf.RetConstant{Val: 256},
		bpf.RetConstant{},
	})
	if err != nil {
		return err
	}
	conn, err := net.ListenIP(network, nil)
	if err != nil {
		return err
	}
	packet := make([]byte, 256)
	s.keep(conn, func() error {
		n, _, err := conn.ReadFrom(packet)
		if n > udpHeader {
			latest.Wake(s.arrival(string(packet[udpHeader:n])))
		}
		return err
	})
	return ipv4.NewPacketConn(conn).SetBPF(filter) // the option is the same for both families
}

func (s *service) arrival(token string) chan struct{} {
	c, _ := s.arrived.LoadOrStore(token, make(chan struct{}, 1))
	return c.(chan struct{})
}

// Send connects, or sends one datagram. Like gossip and VXLAN, a datagram has the machine's own address.
func (s *service) Send(p Packet, o *Outcome) error {
	d := net.Dialer{Timeout: dialTime}
	if p.Network == "udp" {
		d.LocalAddr = net.UDPAddrFromAddrPort(netip.AddrPortFrom(p.From, 0))
	}
	conn, err := d.DialContext(s.ctx, p.Network, p.To.String())
	if err != nil {
		o.Blocked, o.Refused = preflight.Blocked(err), errors.Is(err, unix.ECONNREFUSED)
		return nil //nolint:nilerr // it is the outcome
	}
	defer conn.Close()
	if p.Network == "udp" {
		_, _ = io.WriteString(conn, p.Token) // if that fails, it does not arrive
	}
	return nil
}

// Await reports whether the datagram has arrived, or does so soon.
func (s *service) Await(token string, arrived *bool) error {
	select {
	case <-s.arrival(token):
		*arrived = true
	case <-time.After(awaitTime):
	}
	return nil
}
