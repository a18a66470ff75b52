package staticpod

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/hactl/hactl/internal/base/linux"
	"github.com/hactl/hactl/internal/base/localnet"
	"github.com/hactl/hactl/internal/base/ondisk"
)

// The wrapper's side of the protocol with Enter. An entry sends its ticket and command. The answer is
// the program's environment with the reading end of the pipe, or the end of the connection. The program
// inherits the connection, which therefore ends with it.

// maxMessage is more than a command line or an environment needs.
const maxMessage = 128 << 10

// sockets is a wrapper's sockets.
type sockets struct {
	entries  chan entry
	env      []string
	listener *net.UnixListener
	closed   chan struct{}
	held     []io.Closer // the program is killed when its pipe among them is closed
}

// entry is a container that asks to start its program.
type entry struct {
	conn *net.UnixConn
	args []string // the ticket, then the command
}

func (e entry) asksFor(ticket string, command []string) bool {
	return slices.Equal(e.args, append([]string{ticket}, command...))
}

func openSockets(dir string, env []string, notify func(string)) (*sockets, error) {
	path, notifyPath := filepath.Join(dir, entrySocket), filepath.Join(dir, notifySocket)
	if err := errors.Join(ondisk.Remove(path), ondisk.Remove(notifyPath)); err != nil {
		return nil, err
	}
	l, err := net.ListenUnix("unixpacket", &net.UnixAddr{Name: path})
	if err != nil {
		return nil, err
	}
	d := &sockets{entries: make(chan entry), listener: l, closed: make(chan struct{}), held: []io.Closer{l}}
	d.env = slices.DeleteFunc(slices.Clone(env), func(kv string) bool { return strings.HasPrefix(kv, "NOTIFY_SOCKET=") })
	if notify != nil {
		c, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: notifyPath})
		if err != nil {
			d.close()
			return nil, err
		}
		d.held, d.env = append(d.held, c), append(d.env, "NOTIFY_SOCKET="+notifyPath)
		go forwardReady(c, notify)
	}
	go d.accept()
	return d, nil
}

// forwardReady passes on nothing else, since other notifications would let the pod control its unit.
func forwardReady(c net.Conn, notify func(string)) {
	for b := make([]byte, 4096); ; {
		n, err := c.Read(b)
		if err != nil {
			return
		}
		if slices.Contains(strings.Fields(string(b[:n])), "READY=1") {
			notify("READY=1")
		}
	}
}

func (d *sockets) accept() {
	for {
		c, err := d.listener.AcceptUnix()
		if err != nil {
			return
		}
		go func() {
			e, b := entry{conn: c}, make([]byte, maxMessage)
			if n, err := c.Read(b); err == nil {
				_ = json.Unmarshal(b[:n], &e.args) // otherwise it asks for nothing
			}
			select {
			case d.entries <- e:
			case <-d.closed:
				_ = c.Close()
			}
		}()
	}
}

// program is the process of a container that was admitted.
type program struct {
	*os.Process
	ended chan error // gets nil, or why it could not start
}

func (d *sockets) admit(e entry) (*program, error) {
	d.held = append(d.held, e.conn)
	process, err := peer(e.conn)
	if err != nil {
		return nil, errors.Join(err, e.conn.Close())
	}
	env, _ := json.Marshal(d.env) // strings cannot fail
	r, w, err := os.Pipe()
	if err != nil {
		return nil, errors.Join(err, e.conn.Close())
	}
	defer r.Close()
	d.held = append(d.held, w)
	if _, _, err := e.conn.WriteMsgUnix(env, syscall.UnixRights(int(r.Fd())), nil); err != nil {
		return nil, errors.Join(err, e.conn.Close())
	}
	p := &program{process, make(chan error, 1)}
	go func() {
		defer close(p.ended)
		b := make([]byte, 4096)
		if n, _ := e.conn.Read(b); n > 0 {
			p.ended <- fmt.Errorf("start the program in its container: %s", b[:n])
		}
	}()
	return p, nil
}

// peer returns the process at the other end. The kernel translates its PID into our namespace.
func peer(c *net.UnixConn) (*os.Process, error) {
	pid := 0
	err := localnet.Control(c, func(fd int) error {
		if cred, err := linux.GetsockoptUcred(fd, syscall.SOL_SOCKET, linux.SO_PEERCRED); err == nil {
			pid = int(cred.Pid)
		}
		return nil
	})
	if err != nil || pid <= 0 {
		return nil, errors.Join(errors.New("its process is not visible here"), err)
	}
	return os.FindProcess(pid)
}

func (d *sockets) close() {
	close(d.closed)
	for _, c := range d.held {
		_ = c.Close()
	}
}
