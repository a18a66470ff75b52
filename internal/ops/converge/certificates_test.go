package converge

import (
	"strings"
	"testing"
)

// A machine that was off until its certificates had expired issues them again before it starts
// etcd, the first of its programs. It needs no other master for that.
func TestCertificatesComeBeforeEtcd(t *testing.T) {
	for name, text := range render(t, nil) {
		text = strings.ReplaceAll(text, "ExecStartPre=-+/bin/mkdir", "")
		at := strings.Index(text, "\nExecStartPre=-+")
		if (at >= 0) != (name == "hactl-etcd.service") {
			t.Errorf("%s: a command before its start: %v", name, at >= 0)
		}
		if at < 0 {
			continue
		}
		command, _, _ := strings.Cut(text[at+1:], "\n")
		if !strings.Contains(command, "/hactl cert renew --due --name m") || at > strings.Index(text, "\nExecStart=") {
			t.Errorf("%s: %s", name, command)
		}
	}
}
