package remote

import (
	"context"
	"os/exec"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/config"
)

// Route is how ssh reaches a machine.
type Route struct {
	Host string // the name or address to which it connects
	Jump string // the jump hosts, or the proxy command; empty: none
}

// RouteTo asks ssh, since ~/.ssh/config may add to what s says. That connects to nothing. If ssh does not
// answer, s is all that is known.
func RouteTo(ctx context.Context, s config.SSH) Route {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second) // Match exec runs the user's commands
	defer cancel()
	cmd := exec.CommandContext(ctx, "ssh", append([]string{"-G"}, SSHArgs(s)...)...)
	cmd.WaitDelay = time.Second
	out, _ := cmd.Output() // a login reports what is wrong
	r := Route{Host: s.Host, Jump: s.Jump}
	for line := range strings.Lines(string(out)) {
		switch key, value, _ := strings.Cut(strings.TrimSpace(line), " "); key {
		case "hostname":
			r.Host = value
		case "proxyjump", "proxycommand":
			if value != "none" {
				r.Jump = value
			}
		}
	}
	return r
}
