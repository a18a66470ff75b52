//go:build e2e

package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// drills causes two failures, and checks that a drill for a master that does not exist is refused, and one
// beside another drill.
func (c *cluster) drills(t *testing.T) {
	c.waitHealthy(t) // otherwise it would be refused, and earlier tests may have restarted something
	k := kubectl{c.kubectl, c.Kubeconfig()}
	// begun is what a drill leaves behind if its command is killed.
	begun := func(name string, ends time.Time) {
		k.must(t, fmt.Sprintf(`{"apiVersion":"v1","kind":"Namespace","metadata":{"name":%q,"labels":{"hactl.dev/drill":""},"annotations":{"hactl.dev/drill-until":%q}}}`,
			name, ends.UTC().Format(time.RFC3339)), "create", "-f", "-")
	}
	begun("hactl-drill-killed", time.Now().Add(-time.Minute))
	page := filepath.Join(t.TempDir(), "report.html")
	r := c.must(t, "dev", "drill", "run", "freeze-etcd-leader", "--yes", "--at", "1s", "--for", "3s", "--max-gap", "1m", "--reason", "to see it", "--report", page, "-o", "json")
	var result struct {
		Master  string
		Passed  bool
		Clients []struct {
			Client     string
			GapSeconds float64
			Succeeded  int
		}
		Writes struct {
			Acknowledged int
			Wrong        string
		}
		Events []struct{ Source, Action, Master string }
	}
	if err := json.Unmarshal([]byte(r.stdout), &result); err != nil || !result.Passed || len(result.Clients) != 5 {
		t.Fatalf("%v: %v", err, r)
	}
	for _, client := range result.Clients {
		if client.Succeeded == 0 || client.GapSeconds <= 0 {
			t.Errorf("%s did nothing: %+v", client.Client, client)
		}
	}
	if result.Writes.Acknowledged == 0 || result.Writes.Wrong != "" {
		t.Errorf("the history: %+v", result.Writes)
	}
	did := map[string]bool{}
	for _, e := range result.Events {
		did[e.Source+" "+e.Action] = true
	}
	if !did["drill freeze"] || !did["drill heal"] || !did["supervisor leads"] {
		t.Errorf("its events: %v", did)
	}
	if text, err := os.ReadFile(page); err != nil || !bytes.Contains(text, []byte("freeze-etcd-leader")) {
		t.Errorf("the page: %v", err)
	}
	c.waitHealthy(t)
	if r := c.must(t, "dev", "drill", "run", "kill-etcd-leader", "--yes", "--for", "1s", "--report", page); !regexp.MustCompile(`[1-9]\d* writes were acknowledged, and none is lost`).MatchString(r.stdout) {
		t.Errorf("the history of a killed leader: %v", r)
	}
	c.waitHealthy(t)
	if r := c.must(t, "dev", "events", "--unit", "hactl"); !strings.Contains(r.stdout, "dev drill run") || !strings.Contains(r.stdout, "to see it") {
		t.Errorf("who made a drill, and why, is not told: %v", r)
	}
	if r := c.must(t, "dev", "drill", "report"); !strings.Contains(r.stdout, "freeze-etcd-leader") {
		t.Errorf("%v", r)
	}
	k.must(t, "", "wait", "--for=delete", "namespace/hactl-drill-killed", "--timeout=3m")
	begun("hactl-drill-other", time.Now().Add(time.Minute))
	c.refuses(t, "another drill is in progress", "dev", "drill", "run", "kill-apiserver", "--yes")
	k.must(t, "", "delete", "namespace", "hactl-drill-other", "--wait=false")
	c.refuses(t, "is not on m9", "dev", "drill", "run", "kill-apiserver", "--yes", "--on", "m9")
}
