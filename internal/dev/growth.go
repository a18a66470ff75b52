package dev

import (
	"cmp"
	"time"

	"github.com/prometheus/procfs"
)

// The limits of Up without Config.Timeout.
const (
	// stallLimit is how long it waits without progress until everything serves.
	stallLimit = 3 * time.Minute
	// setUpLimit is how long masters may take to create, join or restore the cluster, as in hactl bootstrap.
	setUpLimit = 30 * time.Minute
)

func (cfg Config) setUpTimeout() time.Duration { return cmp.Or(cfg.Timeout, setUpLimit) }

// growth tells a large cluster that is starting from one that is stuck: while its processes fill their
// caches, their memory grows. It has the greatest memory of each unit so far.
type growth map[string]int

// note reports whether a unit uses a tenth more memory than ever before. So one that crashes again and
// again makes no progress, and one that leaks not for long.
func (g growth) note(unit string, bytes int) bool {
	if bytes <= g[unit]+g[unit]/10 {
		return false
	}
	g[unit] = bytes
	return true
}

// memory returns the resident memory of a process in bytes; 0 if there is none.
func memory(pid int) int {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return 0
	}
	stat, err := p.Stat()
	if err != nil {
		return 0
	}
	return stat.ResidentMemory()
}
