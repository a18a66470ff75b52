//go:build lab

package masters

import (
	"context"
	"flag"
	"fmt"
	"os"
	"testing"

	"github.com/hactl/hactl/test/hosts"
)

// running is the cluster that the last caller of shared has left; nil if there is none.
var running *masters

// shared returns the default cluster of three healthy masters, for a test that leaves them
// so. The next such test gets the same cluster, with its history, unless this one fails. The test
// must have no parallel subtests: while it waits for them, go would start the next one.
func shared(t *testing.T) *masters {
	t.Helper()
	t.Parallel() // after all tests with clusters of their own
	fresh := running == nil
	if fresh {
		running = start(t, hosts.Config{})
	}
	m := running
	t.Cleanup(func() {
		if t.Failed() {
			running = nil
			m.end(t)
		}
	})
	if fresh {
		m.giveToken(t)
		m.configure(t, three...)
		m.bootstrap(t, three)
	}
	m.healthy(t, three...)
	m.addonsReady(t)
	return m
}

func TestMain(m *testing.M) {
	flag.Parse()
	if err := flag.Set("test.parallel", "1"); err != nil { // one at a time on the shared cluster
		panic(err)
	}
	code := m.Run()
	if running != nil {
		if err := running.Down(context.Background()); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
	}
	os.Exit(code)
}
