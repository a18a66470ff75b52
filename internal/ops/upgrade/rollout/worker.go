package rollout

import (
	"fmt"
	"os"
	"strings"
)

// IsWorker reports whether a process is `hactl upgrade work`, of any release. The bootstrap that a worker
// starts asks this of its parent: a flag would stop an older hactl in a rollback, and an older worker
// would pass neither flag nor variable.
func IsWorker(pid int) bool {
	line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)) // a process that is gone is none
	_, args, _ := strings.Cut(string(line), "\x00")
	return strings.HasPrefix(args, "upgrade\x00work\x00")
}
