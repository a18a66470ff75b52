package systemd

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"
)

// Login is the unit of a login session, or of a user's service manager. systemd-logind may stop it at a logout.
type Login string

// loginTimeout limits each of this file's requests.
const loginTimeout = 10 * time.Second

var loginUnit = regexp.MustCompile(`(?m)^(?:0:|\d+:name=systemd):/user\.slice/[^/\n]+/(session-[^/\n]+\.scope|user@\d+\.service)`)

// LeaveLogin moves this process into a scope of its own, so that it and its later children outlive the login that it
// was in. It returns false if it was in none, or may not leave it.
func LeaveLogin(ctx context.Context) (Login, bool) {
	groups, _ := os.ReadFile("/proc/self/cgroup") // only Linux has it
	found := loginUnit.FindSubmatch(groups)
	if found == nil || os.Geteuid() != 0 {
		return "", false
	}
	return Login(found[1]), onBus(ctx, func(ctx context.Context, conn *dbus.Conn) bool {
		result, props := make(chan string, 1), []dbus.Property{dbus.PropDescription("hactl: a command"), dbus.PropPids(uint32(os.Getpid()))}
		if _, err := conn.StartTransientUnitContext(ctx, fmt.Sprintf("run-hactl-%d.scope", os.Getpid()), "fail", props, result); err != nil {
			return false
		}
		select {
		case r := <-result:
			return r == "done"
		case <-ctx.Done():
			return false
		}
	})
}

// Ending reports whether systemd is stopping the login's processes.
func (l Login) Ending(ctx context.Context) bool {
	return onBus(ctx, func(ctx context.Context, conn *dbus.Conn) bool {
		state, err := conn.GetUnitPropertyContext(ctx, string(l), "ActiveState")
		return err == nil && state.Value.Value() == "deactivating"
	})
}

// onBus returns the answer of ask; false if systemd does not respond.
func onBus(ctx context.Context, ask func(context.Context, *dbus.Conn) bool) bool {
	ctx, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	var m Manager
	defer m.Close()
	conn, err := m.bus(ctx)
	return err == nil && ask(ctx, conn)
}
