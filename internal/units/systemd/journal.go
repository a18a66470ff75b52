package systemd

import (
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/plain"
)

// LastError returns the line of the journal that best explains why a unit's process has just ended; empty: none.
func LastError(ctx context.Context, unit string) string {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	out, _ := exec.CommandContext(ctx, "journalctl", "--quiet", "--unit", FileName(unit), "--output", "cat", "--lines", "200").Output() // it only explains
	return lastError(string(out), FileName(unit))
}

var (
	jobLine   = regexp.MustCompile(`^(Start(ing|ed)|Stopp(ing|ed)|Failed to start) `)
	errorLine = regexp.MustCompile(`(?i)error|failed|fatal|panic|^(hactl|podmaster): `)
)

func lastError(journal, unit string) string {
	if end := strings.LastIndex(journal, unit+": Main process exited"); end >= 0 { // the next process has begun to write
		journal = journal[:end]
	}
	lines := slices.DeleteFunc(strings.Split(journal, "\n"), func(line string) bool {
		bySystemd := strings.HasPrefix(line, unit+": ") && !strings.Contains(line, "Failed at step")
		return line == "" || jobLine.MatchString(line) || bySystemd
	})
	if len(lines) == 0 {
		return ""
	}
	slices.Reverse(lines)
	best := max(0, slices.IndexFunc(lines[:min(len(lines), 3)], errorLine.MatchString)) // advice may follow an error
	return plain.Text(fmt.Sprintf("%.400s", strings.TrimPrefix(lines[best], unit+": ")))
}
