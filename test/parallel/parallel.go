// Package parallel lets tests that mostly wait do so at the same time.
package parallel

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
)

// AtLeast lets n parallel tests run at a time even if there are fewer cores, unless the command line
// has -parallel. Call it in TestMain.
func AtLeast(n int) {
	if len(os.Args) > 1 && strings.HasPrefix(os.Args[1], "-test.") { // a test binary may also act as another program
		os.Args = slices.Insert(os.Args, 1, fmt.Sprint("-test.parallel=", max(n, runtime.GOMAXPROCS(0))))
	}
}

// childEnv names the test for which InChild has started this process.
const childEnv = "HACTL_TEST_CHILD"

// InChild is t.Parallel for a top-level test that needs a process to itself, for example because it sets
// the environment or kills all descendants. It runs the test in a child process and returns true, whereupon
// the caller must return. In that child it returns false.
//
// Go's test cache does not see which files the child reads, so such a test must not use testdata.
func InChild(t *testing.T) bool {
	t.Helper()
	if os.Getenv(childEnv) == t.Name() {
		return false
	}
	t.Parallel()
	cmd := exec.Command(os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$")
	deadline, ok := t.Deadline()
	if ok { // the child times out first, so that its stacks are shown
		cmd.Args = append(cmd.Args, fmt.Sprint("-test.timeout=", time.Until(deadline)*9/10))
	}
	cmd.Env, cmd.WaitDelay = append(os.Environ(), childEnv+"="+t.Name()), time.Minute
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "--- PASS: "+t.Name()+" ") {
		t.Errorf("the child process: %v\n%s", err, out)
	}
	return true
}
