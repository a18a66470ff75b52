package link

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/linux"
	"github.com/hactl/hactl/internal/base/localnet"
)

// msgConfirm is Linux's MSG_CONFIRM. It tells the kernel that the neighbour has answered, which the kernel
// would otherwise check by ARP or neighbour discovery.
const msgConfirm = 0x800

// Pinger sends ICMP echo requests to a Link's address. Unlike ARP, switches do not count them.
type Pinger struct {
	conn     *net.IPConn
	address  net.IP
	to       unix.Sockaddr
	request  []byte
	reply    byte // its type
	answered bool
}

// Pinger opens a raw socket, which needs CAP_NET_RAW.
func (l Link) Pinger(ctx context.Context) (*Pinger, error) {
	// All requests are the same, since a late reply is as good as any. With IPv6 the kernel adds the checksum.
	p, network := &Pinger{address: l.Address.AsSlice()}, "ip4:1"
	if l.Address.Is4() {
		p.to, p.request, p.reply = &unix.SockaddrInet4{Addr: l.Address.As4()}, []byte{8, 0, 0xf7, 0xfe, 0, 1, 0, 0}, 0
	} else {
		p.to, p.request, p.reply, network = &unix.SockaddrInet6{Addr: l.Address.As16()}, []byte{128, 0, 0, 0, 0, 1, 0, 0}, 129, "ip6:58"
	}
	here := net.ListenConfig{Control: localnet.BeforeBind(func(fd int) error { return linux.BindToDevice(fd, l.Name) })}
	conn, err := here.ListenPacket(ctx, network, "")
	if err != nil {
		return nil, fmt.Errorf("open a raw socket on %s: %w", l.Name, err)
	}
	p.conn = conn.(*net.IPConn)
	return p, nil
}

// Close closes the socket.
func (p *Pinger) Close() error { return p.conn.Close() }

// Ping sends one request, listens for the whole of wait, and reports whether the address has replied.
func (p *Pinger) Ping(wait time.Duration) (bool, error) {
	err := errors.Join(p.send(), p.conn.SetReadDeadline(time.Now().Add(wait)))
	p.answered = false
	for packet := make([]byte, 256); err == nil; {
		var size int
		var from *net.IPAddr
		if size, from, err = p.conn.ReadFromIP(packet); err == nil && size > 0 && packet[0] == p.reply && from.IP.Equal(p.address) {
			p.answered = true
		}
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return p.answered, nil
	}
	return false, fmt.Errorf("ping %s: %w", p.address, err)
}

func (p *Pinger) send() error {
	flags := 0
	if p.answered {
		flags = msgConfirm
	}
	return localnet.Control(p.conn, func(fd int) error { return unix.Sendto(fd, p.request, flags, p.to) })
}
