package keeper

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hactl/hactl/test/hosts/internal/labdir"
	"github.com/hactl/hactl/test/hosts/internal/link"
	"github.com/hactl/hactl/test/hosts/internal/wire"
)

// machine is one host: a permanent disk, and a container while the host is on.
type machine struct {
	wire.Host
	plan    wire.Plan
	dir     string // disk and console
	cgroup  labdir.Cgroup
	procs   *children
	network *network
	log     *slog.Logger

	power sync.Mutex // held while the host is switched on, off, frozen or thawed

	mu        sync.Mutex
	rebooting bool // the container ended in order to be started again
	frozen    bool
	leader    int
	boots     int
	took      time.Duration
	run       *run // nil when off
}

// rebootStatus is the exit status with which a container asks to be started again
// (systemd-nspawn(1), --keep-unit).
const rebootStatus = 133

// run is the container from one boot to its end.
type run struct {
	started time.Time
	ready   chan struct{} // closed when systemd has reported that the host is up
	ended   chan struct{} // closed when the container is gone
	isReady bool
}

// powerOn boots the host and returns when systemd has started everything.
func (m *machine) powerOn(ctx context.Context) error {
	m.power.Lock()
	defer m.power.Unlock()
	if m.current() != nil {
		return fmt.Errorf("power on %s: it is on", m.Name)
	}
	m.setRebooting(false)
	r, err := m.start(ctx)
	if err != nil {
		return fmt.Errorf("power on %s: %w", m.Name, err)
	}
	select {
	case <-r.ready:
		return nil
	case <-r.ended:
		err = errors.New("it ended while booting")
	case <-ctx.Done():
		err = fmt.Errorf("it has not booted: %w", context.Cause(ctx))
	}
	err = fmt.Errorf("power on %s: %w; its console: %q", m.Name, err, m.consoleTail())
	off, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	return errors.Join(err, m.clear(off))
}

// powerOff simulates a power cut: it kills all processes of the host at once.
func (m *machine) powerOff(ctx context.Context) error {
	m.power.Lock()
	defer m.power.Unlock()
	m.setRebooting(false)
	if err := m.clear(ctx); err != nil {
		return fmt.Errorf("power off %s: %w", m.Name, err)
	}
	m.setRebooting(false)
	return nil
}

// clear kills the host's processes and removes its control groups and its port.
func (m *machine) clear(ctx context.Context) error {
	if err := m.cgroup.Kill(ctx); err != nil {
		return err
	}
	if r := m.current(); r != nil {
		select {
		case <-r.ended:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	for _, group := range append(m.v1(), m.cgroup) {
		if err := group.Remove(ctx); err != nil {
			return err
		}
	}
	if index(m.Name) == 0 {
		return nil
	}
	// The kernel would also remove the port, but not at once.
	err := m.procs.run(ctx, "", "ip", "link", "delete", "dev", link.Port(m.Name))
	if err != nil && index(m.Name) != 0 {
		return err
	}
	return nil
}

// v1 returns the host's groups in the cgroup v1 hierarchies.
func (m *machine) v1() (groups []labdir.Cgroup) {
	for i := range m.plan.V1 {
		groups = append(groups, labdir.Cgroup(filepath.Join(v1Path, strconv.Itoa(i), m.Name)))
	}
	return groups
}

// freeze stops or resumes every process of the host. The kernel, which is the machine's, still
// acknowledges TCP segments.
func (m *machine) freeze(ctx context.Context, frozen bool) error {
	m.power.Lock()
	defer m.power.Unlock()
	if m.current() == nil {
		return fmt.Errorf("freeze %s: it is off", m.Name)
	}
	if err := m.cgroup.Freeze(ctx, frozen); err != nil {
		return fmt.Errorf("freeze %s: %w", m.Name, err)
	}
	m.mu.Lock()
	m.frozen = frozen
	m.mu.Unlock()
	return nil
}

func (m *machine) start(ctx context.Context) (*run, error) {
	if err := m.clear(ctx); err != nil {
		return nil, err
	}
	if err := m.cgroup.Make(); err != nil {
		return nil, err
	}
	command := append([]string{"systemd-nspawn"}, m.nspawnArgs()...)
	for _, g := range m.v1() {
		if err := g.MakeV1("1024"); err != nil {
			return nil, err
		}
		// Unlike in cgroup2, a process cannot be started in a group.
		command = append([]string{"sh", "-c", `echo $$ >"$0/cgroup.procs" && exec "$@"`, string(g)}, command...)
	}
	group, err := m.cgroup.Open()
	if err != nil {
		return nil, err
	}
	defer group.Close()
	console, err := os.OpenFile(m.console(), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	defer console.Close()
	socket := filepath.Join(m.dir, "notify")
	if err := os.Remove(socket); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	notify, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Net: "unixgram", Name: socket})
	if err != nil {
		return nil, err
	}
	r := &run{started: time.Now(), ready: make(chan struct{}), ended: make(chan struct{})}
	m.mu.Lock()
	m.run, m.frozen, m.leader = r, false, 0
	m.mu.Unlock()

	cmd := exec.Command(command[0], command[1:]...)
	cmd.Env = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "NOTIFY_SOCKET=" + socket}
	cmd.Stdout, cmd.Stderr = console, console
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, UseCgroupFD: true, CgroupFD: int(group.Fd())}
	wait, err := m.procs.start(cmd)
	if err != nil {
		m.end(r, false)
		_ = notify.Close()
		return nil, err
	}
	go m.listen(r, notify)
	go func() {
		err := wait()
		again := cmd.ProcessState.ExitCode() == rebootStatus
		m.log.Info("host is off", "took", time.Since(r.started), "again", again, "err", err)
		_ = notify.Close()
		m.end(r, again)
		if again {
			m.reboot()
		}
	}()
	return r, nil
}

// listen reads the container's sd_notify messages until the socket is closed.
func (m *machine) listen(r *run, notify *net.UnixConn) {
	buf := make([]byte, 4096)
	for {
		n, err := notify.Read(buf)
		if err != nil {
			return
		}
		for line := range strings.SplitSeq(string(buf[:n]), "\n") {
			if pid, ok := strings.CutPrefix(line, "X_NSPAWN_LEADER_PID="); ok {
				m.booting(pid)
			}
			if line == "READY=1" {
				m.up(r)
			}
		}
		m.network.portsChanged()
	}
}

// booting records the host's new PID 1.
func (m *machine) booting(pid string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.leader, _ = strconv.Atoi(pid)
	m.boots++
}

func (m *machine) up(r *run) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !r.isReady {
		r.isReady = true
		m.took = time.Since(r.started)
		close(r.ready)
	}
}

func (m *machine) end(r *run, rebooting bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.run, m.leader, m.frozen, m.rebooting = nil, 0, false, rebooting
	close(r.ended)
}

// reboot starts the host again, unless it was switched on or off meanwhile.
func (m *machine) reboot() {
	m.power.Lock()
	defer m.power.Unlock()
	m.mu.Lock()
	again := m.rebooting && m.run == nil
	m.mu.Unlock()
	if !again {
		return
	}
	defer m.setRebooting(false)
	ctx, cancel := context.WithTimeout(context.Background(), bootWithin)
	defer cancel()
	if _, err := m.start(ctx); err != nil {
		m.log.Error("host stays off after its reboot", "err", err)
	}
}

func (m *machine) setRebooting(rebooting bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.rebooting = rebooting
}

func (m *machine) current() *run {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.run
}

func (m *machine) status() wire.HostStatus {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := wire.HostStatus{Host: m.Host, Leader: m.leader, Boots: m.boots, BootTook: m.took, State: wire.Off}
	switch {
	case m.run == nil && m.rebooting:
		s.State = wire.Booting
	case m.run == nil:
	case m.frozen:
		s.State = wire.Frozen
	case m.run.isReady:
		s.State = wire.On
	default:
		s.State = wire.Booting
	}
	return s
}
