package apply

import (
	"regexp"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/relay"
)

// forItsMachine matches the commands in a machine's hint that examine it.
var forItsMachine = regexp.MustCompile(`(^|; |try: )(journalctl |systemctl |hactl status(?:;|$))`)

// fromDesk returns a machine's hint as it is typed here. A new cluster has no context yet, so it takes ssh.
func fromDesk(machines []config.Machine, machine, hint string) string {
	placed := forItsMachine.ReplaceAllString(hint, "${1}on "+machine+": $2")
	return (&relay.Hints{Machines: machines}).Adapt(placed)
}
