package rollout

import (
	"fmt"
	"os"
	"strings"
)

// This file is only for an upgrade that an older release runs. That sets no variable, so the hactl bootstrap
// which it starts reads its parent's command line.

// isUpgradeProcess reports whether a process is `hactl upgrade work`.
func isUpgradeProcess(pid int) bool {
	line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)) // a process that is gone is none
	_, args, _ := strings.Cut(string(line), "\x00")
	return strings.HasPrefix(args, "upgrade\x00work\x00")
}
