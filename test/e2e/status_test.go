//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/test/testwait"
)

// report is the part of `status -o json` that the tests use. It does not use the product's types,
// so that a change of the format fails a test.
type report struct {
	Verdict string
	Reasons []reason
	Unknown []struct{ Object, What, Why string }
	Etcd    struct {
		Quorum  string
		Leader  string
		Members []struct{ Name, Role string }
	}
	Singletons []struct {
		Name, Holder string
		Token        int64
		Waiting      []string
	}
	Masters []struct {
		Name      string
		Processes []struct {
			Name, Active string
			Restarts     int
		}
	}
}

type reason struct{ Level, Code, Object, Text, Hint string }

// tells reports whether there is a reason with the code whose object contains about.
func (r report) tells(code, about string) bool {
	return slices.ContainsFunc(r.Reasons, func(x reason) bool { return x.Code == code && strings.Contains(x.Object, about) })
}

// status returns the report, whatever the verdict.
func (c *cluster) status(tb testing.TB) (report, result) {
	tb.Helper()
	ctx, cancel := context.WithTimeout(tb.Context(), 30*time.Second)
	defer cancel()
	r := c.run(ctx, "dev", "status", "-o", "json")
	var rep report
	if err := json.Unmarshal([]byte(r.stdout), &rep); err != nil {
		tb.Fatalf("status -o json: %v\n%v", err, r)
	}
	return rep, r
}

// holder returns the master that runs a singleton.
func (c *cluster) holder(tb testing.TB, singleton string) string {
	tb.Helper()
	rep, r := c.status(tb)
	for _, s := range rep.Singletons {
		if s.Name == singleton && s.Holder != "" {
			return s.Holder
		}
	}
	tb.Fatalf("nobody holds %s: %v", singleton, r)
	return ""
}

// statusTells freezes one process after another, and waits until status reports it. nobodyNotices
// and TestBadDays cover whole masters.
func (c *cluster) statusTells(t *testing.T) {
	states := []struct {
		name            string
		master, process string // what is frozen
		verdict         string
		code            int
		reason          string // code of a reason about that master
	}{
		{name: "all is well", verdict: "healthy", code: 0},
		{"an API server is frozen", "m2", "kube-apiserver", "degraded", 4, "apiserver-not-ready"},
		{"a member is frozen", "m3", "etcd", "degraded", 4, "etcd-unreachable"},
		{"an agent is frozen", "m1", "agent", "degraded", 4, "agent-unreachable"},
	}
	for _, s := range states {
		t.Run(s.name, func(t *testing.T) {
			root := c.root(s.master)
			if s.master != "" {
				c.must(t, "watchdog", "pause", "--root", root) // it might restart the process before status has looked
				c.must(t, "dev", "pause", s.master, s.process)
			}
			began := time.Now()
			testwait.For(t, "status to tell", 20*time.Second, func() error {
				rep, r := c.status(t)
				if rep.Verdict != s.verdict || r.code != s.code {
					return fmt.Errorf("verdict %s, exit %d, want %s, %d: %+v", rep.Verdict, r.code, s.verdict, s.code, rep.Reasons)
				}
				if s.reason != "" && !rep.tells(s.reason, s.master) {
					return fmt.Errorf("no reason %s about %s: %+v", s.reason, s.master, rep.Reasons)
				}
				return nil
			})
			t.Logf("told after %v", time.Since(began).Round(10*time.Millisecond))
			if s.master != "" {
				c.must(t, "dev", "resume", s.master, s.process)
				c.must(t, "watchdog", "resume", "--root", root)
			}
			c.waitHealthy(t)
		})
	}
}
