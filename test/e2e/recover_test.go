//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// recover destroys the data of two of three masters. Then it runs the command that status suggests,
// after which all three must be members again, with all of their objects.
func (c *cluster) recover(t *testing.T, k kubectl) {
	tokens := c.tokens(t)
	for _, m := range []string{"m1", "m2"} {
		c.must(t, "dev", "stop", m)
	}
	testwait.For(t, "status to miss the quorum", 20*time.Second, func() error {
		if rep, r := c.status(t); rep.Verdict != "down" || r.code != 4 || !rep.tells("etcd-no-quorum", "etcd") {
			return fmt.Errorf("%v", r)
		}
		return nil
	})
	for _, m := range []string{"m1", "m2"} {
		must.Do(t, os.RemoveAll(filepath.Join(c.Dir, m, "var/lib/hactl/etcd")))
		c.must(t, "dev", "start", m)
	}
	testwait.For(t, "status to name the command", 2*time.Minute, func() error {
		for _, r := range c.report(t).Reasons {
			if r.Code == status.CodeEtcdNoQuorum && strings.HasPrefix(r.Hint, "hactl dev recover") {
				return nil
			}
		}
		return fmt.Errorf("%v", c.run(t.Context(), "dev", "status"))
	})

	dry := c.must(t, "dev", "recover", "--dry-run")
	if !strings.Contains(dry.stderr, "m3 has the newest data") || !strings.Contains(dry.stderr, "nothing was changed") {
		t.Errorf("dry run: %v", dry)
	}
	c.must(t, "dev", "stop", "m3") // the command starts what does not run
	began := time.Now()
	done := c.must(t, "dev", "recover", "--yes")
	k.must(t, "", "scale", "deployment", "web", "--replicas", "4")
	t.Logf("measure: first write %.1fs after the command; %v", time.Since(began).Seconds(), done)
	c.waitHealthy(t)
	t.Logf("measure: three healthy masters after %.1fs", time.Since(began).Seconds())
	k.prints(t, "YmVmb3Jl", "get", "secret", "kept", "-o", "jsonpath={.data.word}") // "before"
	k.eventually(t, "4", "", "get", "deployment", "web", "-o", "jsonpath={.status.readyReplicas}")
	for name, now := range c.tokens(t) {
		if now <= tokens[name] {
			t.Errorf("the fencing token of %s went from %d to %d", name, tokens[name], now)
		}
	}
}

// report returns the report of `hactl status`.
func (c *cluster) report(t *testing.T) status.Report {
	t.Helper()
	r := c.run(t.Context(), "dev", "status", "-o", "json")
	var report status.Report
	if err := json.Unmarshal([]byte(r.stdout), &report); err != nil {
		t.Fatalf("%v: %v", err, r)
	}
	return report
}

// tokens returns the singletons' fencing tokens, as soon as each one has a holder.
func (c *cluster) tokens(t *testing.T) map[string]int64 {
	t.Helper()
	tokens := map[string]int64{}
	testwait.For(t, "holders of the singletons", 2*time.Minute, func() error {
		for _, s := range c.report(t).Singletons {
			if tokens[s.Name] = s.Token; s.Holder == "" || s.Known != status.Linearizable {
				return fmt.Errorf("%+v", s)
			}
		}
		return nil
	})
	return tokens
}
