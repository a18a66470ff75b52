package process

import (
	"fmt"

	"github.com/hactl/hactl/internal/base/linux"
)

// SetUndumpable closes the calling process's memory, open files and view of the file system (/proc/PID/root) to
// processes without CAP_SYS_PTRACE, even if they have the same user. The process then leaves no core
// dump. Programs that it starts are not concealed.
func SetUndumpable() error {
	if err := linux.Prctl(linux.PR_SET_DUMPABLE, 0, 0, 0, 0); err != nil {
		return fmt.Errorf("close this process to others: %w", err)
	}
	return nil
}
