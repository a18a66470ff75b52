//go:build faults || lab

package lease

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/units/process"
	"github.com/hactl/hactl/test/etcdtest"
)

func TestMain(m *testing.M) {
	if spec, ok := os.LookupEnv(workEnv); ok {
		fmt.Fprintln(os.Stderr, work(spec))
		os.Exit(1)
	}
	etcdtest.Main()
	// Guards that outlive their podmaster for a moment become our children.
	if err := process.BecomeSubreaper(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// key is the singleton under test.
const key = "faults"

// ttl is podmaster's default.
const ttl = 3 * time.Second

// quick reports whether all podmasters are to have quick terms.
func quick() bool { return os.Getenv("HACTL_FAULT_QUICK") != "" }

// quickTerms are the flags for quick terms, as hactl sets them for kube-scheduler.
func quickTerms() []string { return []string{"--quick-ttl", "1300ms", "--suspend"} }

// quickConfig is the same in podmaster's configuration file.
const quickConfig = "quick-ttl: 1300ms\nsuspend: true\n"

// repeats is how often each fault happens.
func repeats(t *testing.T) int {
	t.Helper()
	text, ok := os.LookupEnv("HACTL_FAULT_REPEATS")
	if !ok {
		return 1
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		t.Fatalf("HACTL_FAULT_REPEATS %q: want a number", text)
	}
	return n
}

// podmasterOfToday builds podmaster, with these flags of go build.
func podmasterOfToday(t *testing.T, flags ...string) string {
	t.Helper()
	bin := filepath.Join(t.TempDir(), "podmaster")
	args := slices.Concat([]string{"build"}, flags, []string{"-o", bin, "../../../cmd/podmaster"})
	if out, err := exec.Command("go", args...).CombinedOutput(); err != nil {
		t.Fatalf("build podmaster: %v\n%s", err, out)
	}
	return bin
}
