package socketfile

import (
	"net"
	"os"
	"syscall"

	"github.com/hactl/hactl/internal/base/linux"
	"github.com/hactl/hactl/internal/base/localnet"
)

// Accept returns the next client that is root, or has this process's user. It hangs up on all others: the socket's
// mode does not stop the units that have CAP_DAC_OVERRIDE.
func Accept(ln *net.UnixListener) (net.Conn, error) {
	for {
		conn, err := ln.AcceptUnix()
		if err != nil {
			return nil, err
		}
		var allowed bool
		_ = localnet.Control(conn, func(fd int) error { // an unknown client is not allowed
			peer, err := linux.GetsockoptUcred(fd, syscall.SOL_SOCKET, linux.SO_PEERCRED)
			if err == nil {
				allowed = peer.Uid == 0 || int(peer.Uid) == os.Geteuid()
			}
			return err
		})
		if allowed {
			return conn, nil
		}
		_ = conn.Close()
	}
}
