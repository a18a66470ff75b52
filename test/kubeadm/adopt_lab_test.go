//go:build lab

package kubeadm

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/hostcluster"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/programs"
	"github.com/hactl/hactl/test/testwait"
	"github.com/hactl/hactl/test/whole"
)

// TestApplyUndoApplyCommit adopts three masters, while commands are killed and masters fail.
func TestApplyUndoApplyCommit(t *testing.T) {
	s := begin(t, Options{Release: Newest(programs.OldEtcd), Audit: true}, []string{"m1", "m2", "m3"}, "m4")
	s.tell(t, []part{
		{"plan", func(t *testing.T) { s.watchLocalhost(t); s.plan(t) }},
		{"apply, killed at each step", func(t *testing.T) {
			s.adopt(t, "apply", "check", "backup", "install", "bridge", "turn", "controllers", "port", "etcd", "start")
			s.adopted(t)
		}},
		{"undo, killed at each step, with power cuts", func(t *testing.T) {
			s.adopt(t, "undo", "turn", "downgrade", powerCut, "stop", "etcd", powerCut, "port", "controllers", recovered, "others")
			s.returned(t)
			s.localhostStayed(t)
		}},
		{"apply, with power cuts", func(t *testing.T) { s.adopt(t, "apply", "port", powerCut, "etcd", powerCut); s.adopted(t) }},
		{"a master is lost, and replaced", func(t *testing.T) { s.lose(t); s.replace(t) }},
		{"commit", s.commit},
		{"kubeadm reset", s.reset},
	})
}

// TestOneMasterGrowsToThree adopts a single master with add-ons, a proxy, and a disk for etcd.
func TestOneMasterGrowsToThree(t *testing.T) {
	s := begin(t, Options{Release: Newest(programs.OldEtcd), Complete: true}, []string{"m1"}, "m2", "m3")
	s.tell(t, []part{
		{"plan, and obstacles", func(t *testing.T) {
			s.startVisitor(t)
			s.sh(t, "m1", hostcluster.Hactl+" adopt plan >"+planned)
			s.obstacles(t)
		}},
		{"apply, and undo while the member is down", func(t *testing.T) {
			s.adopt(t, "apply")
			s.sh(t, "m1", "systemctl stop hactl-agent hactl-etcd")
			s.adopt(t, "undo")
			s.returned(t)
		}},
		{"apply", func(t *testing.T) { s.adopt(t, "apply"); s.adopted(t) }},
		{"commit", func(t *testing.T) { s.adopt(t, "commit"); s.isCommitted(t) }},
		{"kubeadm reset", s.reset},
		{"grow", s.grow},
		{"a power cut", s.diskReturns},
	})
}

// lose takes the master that has the virtual IP, when m2's commit has just begun.
func (s *story) lose(t *testing.T) {
	must.Do(t, s.interrupt(t.Context(), t, s.Host(2), []string{hostcluster.Hactl, "adopt", "commit"}, "decide"))
	s.refused(t, "m3", "committed", "adopt", "undo")
	s.powerCuts.Store(true)
	s.sh(t, "m3", "ip address | grep -F "+VIP)
	must.Do(t, s.PowerOff(t.Context(), "m3"))
	s.Masters = s.Masters[:2]
	testwait.For(t, "the endpoint", whole.Patience, func() error {
		_, err := s.tryKubectl(t, "--request-timeout=2s", "get", "secret", "old")
		return err
	})
}

// replace follows docs/reference/adopt.md for the loss of m3, up to the last commit.
func (s *story) replace(t *testing.T) {
	commit := []string{hostcluster.Hactl, "adopt", "commit", "--timeout=10m"}
	must.Do(t, s.interrupt(t.Context(), t, s.Host(2), commit, "elections"))
	s.refused(t, "m1", "every master must be available", commit[1:]...)
	s.intact(t)
	s.sh(t, "m1", fmt.Sprintf("sed -i 's/m3/m4/; s/%s/%s/' %s", s.Host(3).Address(), s.Host(5).Address(), planned))
	s.sh(t, "m4", "mkdir -p "+auditDir)
	must.Do(t, s.Write(t.Context(), "m4", auditPolicy, auditRules, 0o600))
	s.join(t, s.sh(t, "m1", "cat "+planned), "m4")
}

// commit first kills m1's command in the middle of the encryption.
func (s *story) commit(t *testing.T) {
	t.Log(s.sh(t, "m1", `: >/root/out; `+hostcluster.Hactl+` adopt commit --timeout=10m >/root/out 2>&1 &
until grep -q ' trust: ' /root/out; do kill -0 $! || { cat /root/out; exit 1; }; sleep 0.2; done; kill -9 $!; wait; cat /root/out`))
	s.adopt(t, "commit", "encrypt")
	s.Masters = append(s.Masters, "m4")
	s.isCommitted(t)
}

// reset does what docs/adopt.md forbids, and then what it says about that.
func (s *story) reset(t *testing.T) {
	members := func() (ids []string) {
		r, _ := s.Report(t.Context(), "m1")
		for _, m := range r.Etcd.Members {
			ids = append(ids, m.ID)
		}
		return ids
	}
	before := members()
	s.addons = "" // kubeadm removes those on m1
	t.Log(s.sh(t, "m1", `printf 'apiVersion: kubeadm.k8s.io/v1beta4\nkind: ResetConfiguration\nforce: true\ntimeouts: {etcdAPICall: 2s, kubernetesAPICall: 2s}\n' >/root/reset.yaml
kubeadm reset --config /root/reset.yaml 2>&1; test ! -e /etc/kubernetes/pki/ca.key`))
	if len(s.Masters) > 1 {
		s.awaitWrite(t)
	}
	t.Log(s.sh(t, "m1", "cp -r /var/lib/hactl-adopt.committed/pki /etc/kubernetes/; "+hostcluster.Hactl+" bootstrap --timeout=10m 2>&1"))
	s.healthy(t)
	s.awaitWrite(t)
	if after := members(); len(after) != len(s.Masters) || !slices.Equal(after, before) {
		t.Errorf("etcd's members are %v, and were %v", after, before)
	}
}

func (s *story) grow(t *testing.T) {
	first, more := fmt.Sprintf("    address: %s\n", s.Host(1).Address()), ""
	for _, h := range s.Hosts()[2:] {
		more += fmt.Sprintf("  - {name: %s, address: %s}\n", h.Name(), h.Address())
	}
	s.join(t, strings.Replace(s.sh(t, "m1", "cat "+whole.ConfigFile), first, first+more, 1), "m2", "m3")
}

// join follows docs/masters.md, with a new cluster.yaml of three masters.
func (s *story) join(t *testing.T, text string, machines ...string) {
	token := s.sh(t, "m1", hostcluster.Hactl+" token rotate >&2; cat /etc/hactl/token")
	for _, m := range slices.Concat(s.Masters, machines) {
		must.Do(t, errors.Join(s.Write(t.Context(), m, whole.ConfigFile, text, 0o644), s.Write(t.Context(), m, "/etc/hactl/token", token, 0o600)))
	}
	must.Do(t, s.Each(machines, func(h *hosts.Host) error {
		_, err := s.Hactl(t.Context(), h.Name(), "join", "--timeout=10m")
		return err
	}))
	must.Do(t, s.Bootstrap(t.Context(), s.Masters...))
	s.healthy(t)
	s.awaitWrite(t)
	if r, _ := s.Report(t.Context(), machines[0]); len(r.Etcd.Members) != 3 {
		t.Errorf("etcd's members: %+v", r.Etcd.Members)
	}
}
