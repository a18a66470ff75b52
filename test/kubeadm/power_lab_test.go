//go:build lab

package kubeadm

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/programs"
	"github.com/hactl/hactl/test/whole"
)

// TestMastersFailDuringAnAdoption cuts a master's power in the middle of its turns, and then loses one before
// the commit.
func TestMastersFailDuringAnAdoption(t *testing.T) {
	s := begin(t, Options{Release: Newest(programs.OldEtcd)}, []string{"m1", "m2", "m3"}, "m4")
	s.powerCuts.Store(true)
	s.tell(t, []part{
		{"plan", s.plan},
		{"apply", func(t *testing.T) { s.adopt(t, "apply", "port:done", "etcd:done"); s.adopted(t) }},
		{"undo", func(t *testing.T) { s.adopt(t, "undo", "downgrade:done", "etcd:done"); s.returned(t) }},
		{"a master is replaced", func(t *testing.T) { s.adopt(t, "apply"); s.replace(t) }},
	})
}

// replace follows docs/adopt.md for the loss of m3.
func (s *story) replace(t *testing.T) {
	must(t, s.PowerOff(t.Context(), "m3"))
	s.Masters = s.Masters[:2]
	must(t, s.Each(s.Masters, func(h *hosts.Host) error {
		s.refused(t, h.Name(), "every master must be available", "adopt", "commit", "--timeout=10m")
		return nil
	}))
	lost, spare := s.Host(3), s.Host(5)
	text := strings.NewReplacer(lost.Name(), spare.Name(), lost.Address().String(), spare.Address().String()).Replace(s.sh(t, "m1", "cat "+whole.ConfigFile))
	s.join(t, text, spare.Name())
	s.adopt(t, "commit")
	s.secretsAre(t, encrypted)
}

// reboot cuts a host's power, if the story has power cuts.
func (s *story) reboot(t *testing.T, h *hosts.Host) error {
	if !s.powerCuts.Load() {
		return nil
	}
	return errors.Join(h.PowerOff(t.Context()), h.PowerOn(t.Context()))
}

// firstToReturn is the master whose undo downgrades etcd.
func (s *story) firstToReturn(t *testing.T) string {
	return s.Masters[slices.IndexFunc(s.Masters, func(m string) bool {
		return strings.Contains(s.sh(t, m, "cat /var/lib/hactl-adopt/before.json"), `"last":true`)
	})]
}
