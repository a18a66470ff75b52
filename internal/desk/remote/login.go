package remote

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
)

// Host is a machine in a Session.
type Host struct {
	session *Session
	machine config.Machine
	socket  string
	running chan struct{} // the commands under way
	urgent  chan struct{} // the same for those that are Urgent

	mu      sync.Mutex
	conn    *connection
	refused error // of sudo's password: another try could lock the account
}

// connection is an ssh that others share.
type connection struct {
	end    context.CancelFunc
	ended  chan struct{}
	stderr tail     // what ssh has said since the login
	sudo   []string // precedes a command
	input  string   // precedes its input
}

// Name returns the machine's name in cluster.yaml.
func (h *Host) Name() string { return h.machine.Name }

// Login logs in, unless that has been done, and runs nothing.
func (h *Host) Login(ctx context.Context) error {
	_, err := h.connect(ctx)
	return err
}

// Disconnect ends the connection, and what runs over it. The next command logs in again.
func (h *Host) Disconnect() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.conn != nil {
		h.conn.close()
	}
}

func (c *connection) close() {
	c.end()
	<-c.ended
}

func (c *connection) alive() bool {
	select {
	case <-c.ended:
		return false
	default:
		return true
	}
}

// connect returns the connection, and logs in if there is none.
func (h *Host) connect(ctx context.Context) (*connection, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	connected := h.conn != nil && h.conn.alive()
	if h.refused != nil || connected {
		return h.conn, h.refused
	}
	c, way, err := h.login(ctx, false)
	if errors.Is(err, ErrLogin) && !h.session.cfg.Batch {
		h.session.terminal.Lock()
		c, way, err = h.login(ctx, true)
		h.session.terminal.Unlock()
	}
	if err != nil {
		return nil, err
	}
	if err := h.becomeRoot(ctx, c, way); err != nil {
		c.close()
		return nil, err
	}
	h.conn = c
	return c, nil
}

// login starts the shared ssh, and returns its answer to the greeting.
func (h *Host) login(ctx context.Context, mayAsk bool) (c *connection, way string, err error) {
	route := RouteTo(ctx, h.machine.SSH)
	if route.Jump != "" {
		logins := h.session.loginsThrough(route.Jump)
		select {
		case logins <- struct{}{}:
			defer func() { <-logins }()
		case <-ctx.Done():
			return nil, "", context.Cause(ctx)
		}
	}
	_ = os.Remove(h.socket) // of an ssh that was killed
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	cmd := h.ssh(life, mayAsk, owning, commandLine("sh", "-c", greeting))
	output, w := io.Pipe()
	var stdout tail
	c = &connection{end: end, ended: make(chan struct{})}
	cmd.Stdout, cmd.Stderr = io.MultiWriter(&stdout, &afterMark{w: w}), &c.stderr
	if _, err = cmd.StdinPipe(); err == nil { // it stays open, and closes when this process ends
		err = cmd.Start()
	}
	if err != nil {
		end()
		return nil, "", fmt.Errorf("start ssh: %w", err)
	}
	go func() {
		_ = cmd.Wait()
		_ = w.Close()
		close(c.ended)
	}()
	defer context.AfterFunc(ctx, end)()
	var late atomic.Bool
	if !mayAsk { // ConnectTimeout does not cover a jump host, or a login that hangs
		defer time.AfterFunc(3*h.session.cfg.Connect, func() {
			late.Store(true)
			_, _ = io.WriteString(&c.stderr, "no answer")
			end()
		}).Stop()
	}
	way, err = bufio.NewReader(output).ReadString('\n')
	_ = output.Close()
	if err != nil {
		c.close()
		if ctx.Err() != nil {
			return nil, "", context.Cause(ctx)
		}
		if code := cmd.ProcessState.ExitCode(); code >= 0 && code < noLogin && !late.Load() {
			return nil, "", h.sessionRejected(code, c.stderr.String()+" "+stdout.String())
		}
		return nil, "", h.explain(c.stderr.String())
	}
	c.stderr.reset()
	return c, strings.TrimSpace(way), nil
}

// becomeRoot completes c for the way that the greeting has found.
func (h *Host) becomeRoot(ctx context.Context, c *connection, way string) error {
	way, said, _ := strings.Cut(way, " ")
	switch way {
	case "root":
		return nil
	case "free":
		c.sudo = []string{"sudo", "-n"}
		return nil
	case "none":
		return exitcode.Errorf(exitcode.Refused, "%w: the user is not root, and there is no sudo", ErrLogin).WithHint("set ssh.user to root, or install sudo")
	}
	if strings.Contains(said, "must have a tty") {
		return exitcode.Errorf(exitcode.Refused, "%w: %s", ErrLogin, messageTail(said)).
			WithHint("add the line Defaults:USER !requiretty with visudo, or set ssh.user to root")
	}
	password, err := h.session.passwordFor(h.machine)
	if err != nil {
		return err
	}
	c.sudo, c.input = []string{"sudo", "-k", "-S", "-p", ""}, password+"\n"
	cmd := h.ssh(ctx, false, shared, commandLine(append(slices.Clone(c.sudo), "sh", "-c", ":")...))
	var stderr tail
	cmd.Stdin, cmd.Stderr = strings.NewReader(c.input), &stderr
	switch err := cmd.Run(); {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case cmd.ProcessState.ExitCode() == sshFailed:
		return h.explain(stderr.String())
	}
	h.refused = exitcode.Errorf(exitcode.Refused, "%w: sudo refuses the password, or the user: %s", ErrLogin, lastLine(stderr.String())).
		WithHint("the same command with the right password; all machines must have the same one, or need none (ssh.sudoPassword gives the workers their own)")
	return h.refused
}

var (
	// unforwarded overrides ~/.ssh/config. With the user's agent, display, Kerberos tickets, ports or a tunnel device,
	// root on one machine would reach the others.
	unforwarded = []string{"-a", "-x", "-k", "-o", "ClearAllForwardings=yes"}
	// owning are the options of the ssh that holds the connection, and shared those of an ssh that uses the connection.
	owning = slices.Concat(unforwarded, []string{"-o", "ControlMaster=yes", "-o", "ControlPersist=no"})
	shared = slices.Concat(unforwarded, []string{"-o", "ControlMaster=no"})
)

// ssh returns the command for an ssh that ends with ctx.
func (h *Host) ssh(ctx context.Context, mayAsk bool, options []string, line ...string) *exec.Cmd {
	common := []string{
		"-T", "-o", "ControlPath=" + h.socket, "-o", "RemoteCommand=none", "-o", "ServerAliveInterval=5", "-o", "ServerAliveCountMax=6",
		"-o", fmt.Sprint("ConnectTimeout=", math.Ceil(h.session.cfg.Connect.Seconds())),
		"-o", "LogLevel=INFO", // explain needs what a lower level hides, and a higher level buries
	}
	if !mayAsk {
		common = append(common, "-o", "BatchMode=yes")
	}
	args := slices.Concat([]string{"ssh"}, common, options, SSHArgs(h.machine.SSH), line)
	if mayAsk { // it shares the terminal's Ctrl-C, and must survive that to carry the interruption to the machine
		args = append([]string{"/bin/sh", "-c", `trap '' INT; exec "$@"`, "sh"}, args...)
	}
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.WaitDelay = 2 * time.Second
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	if !mayAsk { // options do not reach the ssh of a jump host, but it cannot ask without a terminal
		cmd.Env, cmd.SysProcAttr = append(os.Environ(), "SSH_ASKPASS_REQUIRE=never"), &syscall.SysProcAttr{Setsid: true}
		cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
	}
	return cmd
}
