package rollout

import (
	"fmt"
	"os"
	"strings"
)

// upgradeVariable tells the hactl bootstrap that an upgrade starts who its caller is. A flag would stop an
// older hactl in a rollback.
const upgradeVariable = "HACTL_STARTED_BY_UPGRADE"

// StartedByUpgrade reports whether `hactl upgrade work`, of any release, has started this process.
func StartedByUpgrade(getenv func(string) string) bool {
	return getenv(upgradeVariable) != "" || isUpgradeProcess(os.Getppid())
}

// isUpgradeProcess reports whether a process is `hactl upgrade work`.
// It is only for an upgrade that an older release runs. That sets no variable, so the hactl bootstrap
// which it starts reads its parent's command line.
func isUpgradeProcess(pid int) bool {
	line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)) // a process that is gone is none
	_, args, _ := strings.Cut(string(line), "\x00")
	return strings.HasPrefix(args, "upgrade\x00work\x00")
}
