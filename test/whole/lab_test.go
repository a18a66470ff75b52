//go:build lab

package whole

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/hostcluster"
	"github.com/hactl/hactl/test/testwait"
)

// site is a cluster in a test. Its methods end the test if they fail.
type site struct {
	*Cluster
	t *testing.T
}

// running is the cluster that the last caller of shared has left; nil if there is none.
var running *Cluster

// shared returns a Ready cluster of three masters and the workers w1 and w2, for a test that leaves it so.
// Its masters are not nodes, so they reach pods only through tunnels. The next such test gets the same
// cluster, unless this one fails. The test must have no parallel subtests: while it waits for them, go
// would start the next one.
func shared(t *testing.T) site {
	t.Helper()
	t.Parallel() // after all tests with clusters of their own
	if name := os.Getenv("HACTL_LAB"); name != "" {
		c, err := Open(name)
		s := site{c, t}
		s.ok(err)
		return s
	}
	s := site{running, t}
	if running == nil {
		var err error
		s.Cluster, err = Up(t.Context(), Options{Workers: 2, MastersAsNodes: "none", Config: WithoutGrafana})
		s.ok(err)
		running = s.Cluster
	}
	t.Cleanup(func() {
		if t.Failed() {
			running = nil
			s.end()
		}
	})
	s.ok(s.Await(t.Context()))
	return s
}

// prepared returns the hosts for a cluster of the test's own, which it has yet to Start.
func prepared(t *testing.T, o Options) site {
	t.Helper()
	c, err := Prepare(t.Context(), o)
	s := site{c, t}
	s.ok(err)
	t.Cleanup(s.end)
	return s
}

// own returns a Ready cluster of the test's own.
func own(t *testing.T, o Options) site {
	t.Helper()
	s := prepared(t, o)
	s.ok(s.Start(t.Context()))
	return s
}

func (s site) end() {
	ctx := context.WithoutCancel(s.t.Context())
	if s.t.Failed() {
		s.t.Log(s.Diagnosis(ctx))
	}
	if err := s.Down(ctx); err != nil {
		s.t.Error(err)
	}
}

func (s site) ok(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// must returns a command's output without the space around it.
func (s site) must(out string, err error) string {
	s.t.Helper()
	if err != nil {
		s.t.Fatalf("%v\n%s", err, out)
	}
	return strings.TrimSpace(out)
}

func (s site) kubectl(args ...string) string {
	s.t.Helper()
	return s.must(s.Kubectl(s.t.Context(), args...))
}

func (s site) hactl(host string, args ...string) string {
	s.t.Helper()
	return s.must(s.Hactl(s.t.Context(), host, args...))
}

// told runs hactl on a host, and logs all that it prints.
func (s site) told(host, args string) {
	s.t.Helper()
	s.t.Logf("%s: hactl %s\n%s", host, args, s.sh(host, hostcluster.Hactl+" "+args+" 2>&1"))
}

func (s site) sh(host, script string) string {
	s.t.Helper()
	return s.must(s.Exec(s.t.Context(), host, "bash", "-euc", script))
}

func (s site) apply(manifest string, args ...string) {
	s.t.Helper()
	s.ok(s.Apply(s.t.Context(), manifest, args...))
}

// until waits until f returns nil.
func (s site) until(what string, f func() error) {
	s.t.Helper()
	testwait.For(s.t, what, Patience, f)
}

// says waits until kubectl succeeds with these arguments and prints the words. It returns all that
// kubectl printed.
func (s site) says(words string, args ...string) (out string) {
	s.t.Helper()
	s.until(fmt.Sprintf("%q from kubectl %s", words, strings.Join(args, " ")), func() (err error) {
		if out, err = s.Kubectl(s.t.Context(), args...); err == nil && !strings.Contains(out, words) {
			err = errors.New(out)
		}
		return err
	})
	return strings.TrimSpace(out)
}

// namespace creates a namespace in which pods can be created. It is deleted when the test ends.
func (s site) namespace() string {
	s.t.Helper()
	name := "test-" + strings.ToLower(rand.Text()[:8])
	s.kubectl("create", "namespace", name)
	s.t.Cleanup(func() {
		if _, err := s.Kubectl(context.WithoutCancel(s.t.Context()), "delete", "namespace", name, "--wait=false"); err != nil {
			s.t.Error(err)
		}
	})
	s.says("default", "get", "-n", name, "serviceaccount", "default")
	return name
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
