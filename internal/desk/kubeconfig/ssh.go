package kubeconfig

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"
)

// tunnel is a connection through ssh -W. Closing it ends ssh.
type tunnel struct {
	net.Conn
	ssh     *os.Process
	ended   chan struct{}
	failure error // set before ended is closed
}

// dialSSH logs in to m, and connects from there to its balancer. A failure shows at the first Read.
func dialSSH(m master) (net.Conn, error) {
	// Without a terminal nothing can prompt. ControlMaster=no uses a shared connection, but never owns one.
	options := []string{"-o", "BatchMode=yes", "-o", "ControlMaster=no", "-o", "ConnectTimeout=10", "-o", "LogLevel=INFO", "-W", m.Address}
	cmd := exec.Command("ssh", slices.Concat(options, m.SSH)...)
	ours, theirs := net.Pipe()
	var stderr bytes.Buffer
	cmd.Env, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = append(os.Environ(), "SSH_ASKPASS_REQUIRE=never"), theirs, &stderr, 10*time.Second
	stdin, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return nil, err
	}
	t := &tunnel{Conn: ours, ssh: cmd.Process, ended: make(chan struct{})}
	go func() {
		_, _ = io.Copy(stdin, theirs)
		_ = stdin.Close()
		_, _ = io.Copy(io.Discard, theirs) // if ssh has failed, the writer is to go on, and read why
	}()
	go func() {
		if err := cmd.Wait(); err != nil {
			t.failure = errors.New(strings.Join(strings.Fields(stderr.String()+" ("+err.Error()+")"), " "))
		}
		close(t.ended)
		_ = theirs.Close()
	}()
	return t, nil
}

func (t *tunnel) Read(p []byte) (int, error) {
	n, err := t.Conn.Read(p)
	return n, t.explain(err)
}

func (t *tunnel) Write(p []byte) (int, error) {
	n, err := t.Conn.Write(p)
	return n, t.explain(err)
}

// explain replaces an error by what ssh has said, if it has failed.
func (t *tunnel) explain(err error) error {
	select {
	case <-t.ended:
		if err != nil && t.failure != nil {
			return t.failure
		}
	default:
	}
	return err
}

func (t *tunnel) Close() error {
	_ = t.ssh.Signal(syscall.SIGTERM) // it may have ended
	return t.Conn.Close()
}
