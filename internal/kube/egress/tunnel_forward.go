package egress

import (
	"context"
	"io"
	"net"
	"net/http"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/linux"
	"github.com/hactl/hactl/internal/base/localnet"
)

// forward connects a master's stream to its target.
func (t *Tunnels) forward(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodConnect || !t.ranges.Load().has(r.Host) {
		http.Error(w, outOfRange, http.StatusForbidden)
		return
	}
	conn, err := t.dial(r.Context(), r.Host)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	context.AfterFunc(r.Context(), func() { _ = conn.Close() }) // also when this func returns
	go func() { _, _ = io.Copy(conn, r.Body) }()                // the master ends a stream by resetting it
	out := flushing{w}
	if _, err := out.Write(nil); err == nil {
		_, _ = io.Copy(out, conn)
	}
}

// flushing sends each write immediately.
type flushing struct{ http.ResponseWriter }

func (f flushing) Write(p []byte) (int, error) {
	n, err := f.ResponseWriter.Write(p)
	if err == nil {
		err = http.NewResponseController(f.ResponseWriter).Flush()
	}
	return n, err
}

// maxSilence is how long another machine may leave packets unanswered before its connection is closed.
// Otherwise the API server would keep it, and lose requests in it, for minutes.
const maxSilence = 3 * time.Second

// dialWatched returns a connection that ends after maxSilence, whether it is idle or not.
func dialWatched(ctx context.Context, target string) (net.Conn, error) {
	d := net.Dialer{KeepAliveConfig: net.KeepAliveConfig{
		Enable: true, Idle: time.Second, Interval: time.Second, Count: int(maxSilence/time.Second) - 1,
	}}
	conn, err := d.DialContext(ctx, "tcp", target)
	if err == nil {
		watchSent(conn.(*net.TCPConn))
	}
	return conn, err
}

// watchSent closes conn if data stays unacknowledged, during which the kernel sends no keep-alives.
// TCP_USER_TIMEOUT would also cut off a pod that only reads slowly (design/decisions/0009).
func watchSent(conn *net.TCPConn) {
	time.AfterFunc(maxSilence/6, func() {
		switch info, err := tcpInfo(conn); {
		case err != nil: // it is closed
		case silent(info):
			_ = conn.SetLinger(0) // or the kernel would go on sending
			_ = conn.Close()
		default:
			watchSent(conn)
		}
	})
}

func silent(info *linux.TCPInfo) bool {
	return info.Retransmits > 1 && time.Duration(info.Last_ack_recv)*time.Millisecond >= maxSilence
}

func tcpInfo(conn *net.TCPConn) (info *linux.TCPInfo, err error) {
	err = localnet.Control(conn, func(fd int) (err error) {
		info, err = linux.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, linux.TCP_INFO)
		return err
	})
	return info, err
}
