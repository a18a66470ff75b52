package watchdog

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/prometheus/procfs"
)

// Limits say how much a process may use before that counts as a leak. A zero field means no
// limit.
type Limits struct {
	Memory     uint64 // bytes, without mapped files such as etcd's database
	Files      int    // open files, in percent of the process's own limit
	Goroutines int
}

// Usage is how much a process uses. A zero field means unknown.
type Usage struct {
	Memory     uint64 // bytes, without mapped files
	Files      int    // open files
	MaxFiles   int    // how many it may open
	Goroutines int
}

// Over returns, for people, which limits u exceeds; empty: none. It is pure.
func (l Limits) Over(u Usage) string {
	var over []string
	if l.Memory > 0 && u.Memory > l.Memory {
		over = append(over, fmt.Sprintf("memory %d MiB of %d", u.Memory>>20, l.Memory>>20))
	}
	if l.Files > 0 && u.MaxFiles > 0 && u.Files*100 > u.MaxFiles*l.Files {
		over = append(over, fmt.Sprintf("open files %d of %d", u.Files, u.MaxFiles))
	}
	if l.Goroutines > 0 && u.Goroutines > l.Goroutines {
		over = append(over, fmt.Sprintf("goroutines %d of %d", u.Goroutines, l.Goroutines))
	}
	return strings.Join(over, ", ")
}

// usageOf returns what the kernel knows about the process.
func usageOf(pid int) Usage {
	var u Usage
	p, err := procfs.NewProc(pid)
	if err != nil {
		return u
	}
	if s, err := p.NewStatus(); err == nil {
		u.Memory = s.RssAnon + s.VmSwap
	}
	if n, err := p.FileDescriptorsLen(); err == nil {
		u.Files = n
	}
	if l, err := p.Limits(); err == nil {
		u.MaxFiles = int(min(l.OpenFiles, 1<<30))
	}
	return u
}

// goroutines asks the unit how many goroutines it has, if there is a limit; 0: unknown.
func (t *target) goroutines(ctx context.Context, timeout time.Duration) int {
	if t.Goroutines == nil || t.Limits.Goroutines == 0 {
		return 0
	}
	n, _ := probeValue(ctx, t.sampler, timeout, t.Goroutines)
	return n
}
