package hostcluster

import (
	"github.com/hactl/hactl/internal/base/inject"
	"github.com/hactl/hactl/test/hosts"
)

// RealTimers is for a lab's Environment, and injects only the CPU pressure. The hosts share a kernel, so the
// real pressure is that of the whole test.
const RealTimers = inject.Variable + "=pressure=0"

// Inject makes a lab quick: hactl's long timers run ten times as fast, Go programs collect garbage less
// often, and nothing waits for the disk. What cfg.Environment has already takes precedence.
func Inject(cfg *hosts.Config) {
	cfg.Environment = append([]string{RealTimers + ",timers=10", "GOGC=300"}, cfg.Environment...)
	cfg.NoSync = true
}
