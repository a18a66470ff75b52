//go:build lab

package packages

import (
	"strings"

	"github.com/hactl/hactl/test/hosts"
)

// record logs a command and its output for the README's picture, which tools/recording draws.
func (s site) record(command, out string) {
	s.t.Logf("recording: $ %s\n%s", strings.TrimSpace(command), out)
}

// recordLoss records what the cluster's owner sees while a machine is off. The journey's other steps judge that.
func (j *journey) recordLoss(s site, lost *hosts.Host) {
	s.t.Logf("recording: # %s loses its power", lost.Name())
	for _, command := range []string{"hactl status", "curl -s http://" + ingressAddress} {
		out, _ := s.sh("desk", atDesk("timeout 30 "+command)) // hactl status fails while a master is off
		s.record(command, out)
	}
}
