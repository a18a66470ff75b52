//go:build lab

package masters

import (
	"cmp"
	"context"
	"errors"
	"io"
	"path"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/reboot"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/test/must"
)

// maintain takes the holder of the virtual IP into maintenance and back.
func (m *masters) maintain(t *testing.T, holder string) {
	others := except(holder)
	t.Log(m.must(t, holder, "maintenance", "check"))
	t.Log(m.must(t, others[0], "maintenance", "begin", holder, "--reason=new disk", "--timeout=5m"))
	if state := m.shell(t, holder, "systemctl show -P ActiveState kube-apiserver").stdout; state != "inactive\n" || m.hasVIP(t, holder) {
		t.Errorf("its API server is %q; it has the address: %v", state, m.hasVIP(t, holder))
	}
	t.Log(m.must(t, holder, "maintenance", "check"))
	t.Log(m.refused(t, others[0], exitcode.Refused, "new disk", "maintenance", "check"))
	m.refused(t, others[0], exitcode.Refused, "only one master", "maintenance", "begin", "--force", others[1])
	t.Log(m.must(t, others[1], "maintenance", "end", holder, "--timeout=5m"))
	m.healthy(t, three...)
}

// patchAndReboot does what hactl reboot --all --run does.
func (m *masters) patchAndReboot(t *testing.T) {
	text := m.configText(t, three...) + withVIP
	cluster := must.Get(config.LoadFrom(func(string) ([]byte, error) { return []byte(text), nil }, []string{"cluster.yaml"}))(t)
	boots := map[string]int{}
	for _, n := range three {
		boots[n] = m.boots(t, n)
	}
	must.Get(reboot.Run(t.Context(), reboot.Options{
		Cluster: cluster, Host: func(c config.Machine) reboot.Host { return &console{masters: m, host: c.Name} },
		Command: "systemctl show -P ActiveState kube-apiserver >>/var/lib/patched", Timeout: patience, Progress: t.Output(),
	}))(t)
	for _, n := range three {
		if got := m.shell(t, n, "test ! -e /var/lib/hactl/reboot.json && cat /var/lib/patched").stdout; got != "inactive\n" || m.boots(t, n) != boots[n]+1 {
			t.Errorf("%s: the command saw %q; %d reboots", n, got, m.boots(t, n)-boots[n])
		}
	}
	m.healthy(t, three...)
}

// console takes the place of ssh.
type console struct {
	*masters
	host   string
	ending int // the boot that was told to end
}

func (*console) Disconnect() {}

// Run, like sshd, runs nothing during a shutdown. systemd would wait minutes for a process that is not its descendant.
func (c *console) Run(ctx context.Context, cmd remote.Command) error {
	h, err := c.Named(c.host)
	if err != nil {
		return err
	}
	s, err := h.Status(ctx)
	if err != nil || s.Boots == c.ending {
		return exitcode.Errorf(exitcode.Unreachable, "%w", errors.Join(remote.ErrUnreachable, err))
	}
	if strings.Contains(strings.Join(cmd.Args, " "), "systemctl reboot") {
		c.ending = s.Boots
	}
	o := c.command(ctx, c.host, append([]string{"env", "PATH=" + path.Dir(hactl) + ":/usr/sbin:/usr/bin:/sbin:/bin"}, cmd.Args...)...)
	io.WriteString(cmp.Or(cmd.Stdout, io.Discard), o.stdout)
	io.WriteString(cmp.Or(cmd.Stderr, io.Discard), o.stderr)
	switch {
	case o.code < 0:
		return exitcode.Errorf(exitcode.Unreachable, "%w: %s", remote.ErrUnreachable, strings.TrimSpace(o.stderr))
	case o.code > 0:
		return &remote.ExitError{Code: o.code, Stderr: o.stderr}
	}
	return nil
}
