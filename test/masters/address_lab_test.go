//go:build lab

package masters

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// Two masters get new addresses, one after the other: the configuration is changed, and the same
// command runs again. Then one master's disk is copied to another machine, where no command may
// harm the original. This is about etcd's members: API servers do not run.
func TestMembersMoveAndAreCopied(t *testing.T) {
	m, at := up(t, 4), map[string]string{}
	m.configure(t, three...)
	m.untilVote(t, "bootstrap", three...)
	for _, n := range []string{"m1", "m2"} {
		at[n] = m.changeAddress(t, n)
		m.configureAt(t, at, "", three...)
		// The new address must not count as a fourth voter. If the leader has moved, the others first elect one.
		testwait.For(t, "a quorum without "+n, time.Minute, func() error {
			var list struct{ Quorum bool }
			if o := m.run(t.Context(), "m3", "etcd", "member", "list", "-o", "json"); json.Unmarshal([]byte(o.stdout), &list) != nil || !list.Quorum {
				return fmt.Errorf("it says %v", o)
			}
			return nil
		})
		m.untilVote(t, "bootstrap", n)
		if urls := m.peerURLs(t, "m3"); !slices.Contains(urls, "https://"+at[n]+":2380") || len(urls) != 3 {
			t.Errorf("%s has moved to %s, and the members are at %v", n, at[n], urls)
		}
		if v := m.voters(t, n); !slices.Equal(v, three) {
			t.Errorf("voters %v after %s has moved", v, n)
		}
	}

	m.copyDisk(t, "m3", "m4")
	m.configureAt(t, at, "", append(three, "m4")...)
	m.shell(t, "m4", "systemctl start --no-block podmaster@kube-scheduler") // as booting the copy would
	testwait.For(t, "the copy to take no part", 2*time.Minute, func() error {
		return m.command(t.Context(), "m4", "systemctl", "show", "-P", "StatusText", "podmaster@kube-scheduler").shows("takes no part")
	})
	m.refused(t, "m4", 3, "copy of the disk of master m3", "leave")
	if o := m.run(t.Context(), "m4", "join", "--allow-even"); o.code == 0 || !strings.Contains(o.stderr, "copy of the disk of master m3") {
		t.Errorf("join with a copied disk: %v", o)
	}
	m.must(t, "m4", "reset", "--yes")
	if v := m.voters(t, "m1"); !slices.Equal(v, three) {
		t.Errorf("voters %v: the original is gone", v)
	}
	m.untilVote(t, "join", "m4")
	if v := m.voters(t, "m1"); !slices.Equal(v, append(three, "m4")) {
		t.Errorf("voters %v after m4 has joined", v)
	}
}

// changeAddress gives a host another address in its subnet, and returns it.
func (m *masters) changeAddress(t *testing.T, host string) string {
	t.Helper()
	address := "10.245.1.9" + host[1:]
	m.shell(t, host, "set -e; route=$(ip route show default); ip -4 address flush dev host0; ip address add "+address+"/24 dev host0; ip route add $route")
	return address
}

// untilVote runs a command on the named hosts at the same time, kills it as soon as their members vote,
// and restarts their agents.
func (m *masters) untilVote(t *testing.T, command string, names ...string) {
	t.Helper()
	began := time.Now()
	together(names, func(_ int, n string) {
		m.killedAt(t, n, "vote:done", command, "--allow-even")
		m.command(t.Context(), n, "systemctl", "restart", "hactl-agent").check(t)
	})
	if t.Failed() {
		t.FailNow()
	}
	t.Logf("measure: %s of %v until the vote: %.1fs", command, names, time.Since(began).Seconds())
}

// configureAt does what configure does, with masters at other addresses than the lab's.
func (m *masters) configureAt(t *testing.T, at map[string]string, more string, names ...string) {
	t.Helper()
	text := m.configText(t, names...) + more
	for _, h := range m.Hosts() {
		if address, moved := at[h.Name()]; moved {
			text = strings.ReplaceAll(text, "address: "+h.Address().String()+"}", "address: "+address+"}")
		}
	}
	for _, h := range m.Hosts() {
		if must.Get(h.Status(t.Context()))(t).State == hosts.On && h.Name() != "w1" {
			m.write(t, h.Name(), "/etc/hactl/cluster.yaml", text, 0o644)
		}
	}
}

// peerURLs returns the addresses at which etcd's members expect each other.
func (m *masters) peerURLs(t *testing.T, host string) (urls []string) {
	t.Helper()
	var list struct {
		Members []struct {
			PeerURLs []string `json:"peerURLs"`
		}
	}
	must.Do(t, m.must(t, host, "etcd", "member", "list", "-o", "json").decode(&list))
	for _, e := range list.Members {
		urls = append(urls, e.PeerURLs...)
	}
	return urls
}

// copyDisk copies everything that hactl keeps on one host to another.
func (m *masters) copyDisk(t *testing.T, from, to string) {
	t.Helper()
	m.shell(t, from, "tar -C / -czf /tmp/disk.tgz etc/hactl etc/kubernetes etc/systemd/system var/lib/hactl; [ $? -le 1 ]") // exit code 1: files changed while tar read them
	m.write(t, to, "/tmp/disk.tgz", string(m.read(t, from, "/tmp/disk.tgz")), 0o600)
	m.shell(t, to, "tar -C / -xzf /tmp/disk.tgz && systemctl daemon-reload")
}
