package systemd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"
	godbus "github.com/godbus/dbus/v5"
	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/localnet"
	"github.com/hactl/hactl/internal/units"
)

// Helper is a program that runs beside this process in a separate unit, so that it survives if
// this process's unit is stopped, frozen or killed.
type Helper struct {
	Unit   string // its name, without ".service"; unique
	Text   string // a description for people
	Exec   []string
	Stdin  *os.File // nil: /dev/null
	Stdout *os.File

	Before []string      // a command that must succeed before Exec runs; nil: none
	After  []string      // a command that systemd runs at the end in any case, also when Exec was killed or Before failed
	AtMost time.Duration // until systemd ends it; 0: never
}

// StartHelper starts h, and returns when it runs.
func (b *Bound) StartHelper(ctx context.Context, h Helper) error { return b.m.StartHelper(ctx, h) }

// StartHelper starts h, and returns when it runs.
func (m *Manager) StartHelper(ctx context.Context, h Helper) error {
	conn, err := m.bus(ctx)
	if err != nil {
		return err
	}
	props := []dbus.Property{
		dbus.PropDescription(h.Text),
		dbus.PropExecStart(h.Exec, false),
		dbus.PropType("exec"),
		{Name: "CollectMode", Value: godbus.MakeVariant("inactive-or-failed")},
		{Name: "OOMScoreAdjust", Value: godbus.MakeVariant(int32(-900))},
		{Name: "Nice", Value: godbus.MakeVariant(int32(-10))},
	}
	for name, command := range map[string][]string{"ExecStartPre": h.Before, "ExecStopPost": h.After} {
		if command != nil {
			p := dbus.PropExecStart(command, false)
			p.Name = name
			props = append(props, p)
		}
	}
	if h.AtMost > 0 {
		props = append(props, dbus.Property{Name: "RuntimeMaxUSec", Value: godbus.MakeVariant(uint64(h.AtMost.Microseconds()))})
	}
	for name, f := range map[string]*os.File{"StandardInput": h.Stdin, "StandardOutput": h.Stdout} {
		if f != nil {
			// A copy, because Fd would make the file blocking for its other users in this process.
			fd, err := dup(f)
			if err != nil {
				return fmt.Errorf("start %s: %w", h.Unit, err)
			}
			defer syscall.Close(fd)
			props = append(props, dbus.Property{Name: name + "FileDescriptor", Value: godbus.MakeVariant(godbus.UnixFD(fd))})
		}
	}
	if dir, err := os.Getwd(); err == nil {
		props = append(props, dbus.Property{Name: "WorkingDirectory", Value: godbus.MakeVariant(dir)})
	}
	result := make(chan string, 1)
	if _, err := conn.StartTransientUnitContext(ctx, FileName(h.Unit), "fail", props, result); err != nil {
		return fmt.Errorf("start %s: %w", h.Unit, err)
	}
	select {
	case r := <-result:
		if r != "done" {
			return fmt.Errorf("start %s: job %s; see journalctl -u %s", h.Unit, r, FileName(h.Unit))
		}
		return nil
	case <-ctx.Done():
		return fmt.Errorf("start %s: no result yet: %w", h.Unit, ctx.Err())
	}
}

func dup(f *os.File) (fd int, err error) {
	err = localnet.Control(f, func(from int) (err error) {
		fd, err = unix.FcntlInt(uintptr(from), unix.F_DUPFD_CLOEXEC, 3)
		return err
	})
	return fd, err
}

// Executable returns the path of this process's program, even if the file has been replaced.
func Executable() (string, error) {
	path, err := os.Executable()
	return strings.TrimSuffix(path, " (deleted)"), err
}

// CommandUnit is the prefix of the units in which a master's agent runs hactl commands.
const CommandUnit = "hactl-run-"

// Confined returns the flags with which systemd-run gives a program the same sandbox as Render
// gives a unit. uses contains the program and the files that it reads because somebody named
// them.
func Confined(box Sandbox, uses ...string) ([]string, error) {
	r := &renderer{unit: "of systemd-run"}
	r.resources(box)
	r.confine(units.Unit{Exec: uses}, box, ThisMachine(0))
	if err := errors.Join(r.errs...); err != nil {
		return nil, fmt.Errorf("confine %s: %w", uses[0], err)
	}
	var flags []string
	for line := range strings.Lines(r.out.String()) {
		if !strings.HasPrefix(line, "#") {
			// Only unit files have specifiers.
			flags = append(flags, "--property="+strings.ReplaceAll(strings.TrimSuffix(line, "\n"), "%%", "%"))
		}
	}
	return flags, nil
}
