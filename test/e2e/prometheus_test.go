//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// prometheus is a real Prometheus that monitors a cluster with the files that hactl renders.
type prometheus struct {
	dir, url string
	process  *os.Process
	notice   string // how long before its certificate expires to warn, instead of a month
}

// watched starts Prometheus, which scrapes every second. Its alerts fire without a delay; promtool
// tests the real delays.
func (c *cluster) watched(t *testing.T) *prometheus {
	t.Helper()
	address := c.Address(200) + ":9090"
	p := &prometheus{dir: t.TempDir(), url: "http://" + address}
	c.render(t, p)
	cmd := exec.Command("prometheus", "--config.file="+filepath.Join(p.dir, "prometheus.yml"),
		"--storage.tsdb.path="+filepath.Join(p.dir, "data"), "--web.listen-address="+address, "--log.level=warn")
	cmd.Dir, cmd.Stderr = p.dir, t.Output()
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatalf("%v: run these tests by `make test`", err)
	}
	p.process = cmd.Process
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait()
	})
	return p
}

// render writes Prometheus' files, with shorter intervals.
func (c *cluster) render(t *testing.T, p *prometheus) {
	t.Helper()
	c.must(t, "config", "render-monitoring", "--root", c.root("m1"), "--dir", p.dir)
	edit(t, filepath.Join(p.dir, "prometheus.yml"), `(interval): 15s`, `$1: 1s`)
	edit(t, filepath.Join(p.dir, "hactl-alerts.yml"), `for: \d+[ms]\n`, "for: 0s\n")
	edit(t, filepath.Join(p.dir, "hactl-alerts.yml"), `\[15m\]`, "[2m]")
	if p.notice != "" {
		p.noticeEarly(t)
	}
}

// noticeEarly sets how early to warn about the certificate's expiry.
func (p *prometheus) noticeEarly(t *testing.T) {
	t.Helper()
	p.change(t, `30 \* 86400`, p.notice)
}

// change changes the alerts while Prometheus runs.
func (p *prometheus) change(t *testing.T, old, with string) {
	t.Helper()
	edit(t, filepath.Join(p.dir, "hactl-alerts.yml"), old, with)
	must.Do(t, p.process.Signal(syscall.SIGHUP))
}

func edit(t *testing.T, path, old, with string) {
	t.Helper()
	text := must.Get(os.ReadFile(path))(t)
	changed := regexp.MustCompile(old).ReplaceAll(text, []byte(with))
	if string(changed) == string(text) {
		t.Fatalf("%s: no %s in it", path, old)
	}
	must.Do(t, os.WriteFile(path, changed, 0o600))
}

type sample struct {
	Metric map[string]string
	Value  []any
}

func (p *prometheus) query(ctx context.Context, expr string) ([]sample, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, p.url+"/api/v1/query?query="+url.QueryEscape(expr), nil)
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	var answer struct {
		Error string
		Data  struct{ Result []sample }
	}
	if err := json.NewDecoder(resp.Body).Decode(&answer); err != nil {
		return nil, err
	}
	if answer.Error != "" {
		return nil, fmt.Errorf("%s: %s", expr, answer.Error)
	}
	return answer.Data.Result, nil
}

// firing waits until an alert fires or, if want is false, until it does not.
func (p *prometheus) firing(t *testing.T, alert string, want bool, within time.Duration) {
	t.Helper()
	testwait.For(t, fmt.Sprintf("%s to be %v", alert, want), within, func() error {
		got, err := p.query(t.Context(), fmt.Sprintf(`ALERTS{alertname=%q,alertstate="firing"}`, alert))
		if err == nil && (len(got) > 0) != want {
			err = fmt.Errorf("firing: %v", got)
		}
		return err
	})
}

// prometheusSees checks that all programs can be scraped, that each panel of the dashboard has
// data, and that a fault is noticed.
func (c *cluster) prometheusSees(t *testing.T) {
	p := c.watched(t)
	testwait.For(t, "an answer of every program", 30*time.Second, func() error {
		up, err := p.query(t.Context(), `up == 1`)
		if err == nil && len(up) != 8*len(c.masters(t)) {
			down, _ := p.query(t.Context(), `up == 0`)
			err = fmt.Errorf("%d answer, and not %v", len(up), down)
		}
		return err
	})
	text := must.Get(os.ReadFile(filepath.Join(p.dir, "hactl-board.json")))(t)
	var board struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	if err := json.Unmarshal(text, &board); err != nil || len(board.Panels) == 0 {
		t.Fatalf("the board: %v, %d panels", err, len(board.Panels))
	}
	for _, panel := range board.Panels {
		for _, q := range panel.Targets {
			expr := strings.NewReplacer("$cluster", "dev", "$__rate_interval", "15s").Replace(q.Expr)
			testwait.For(t, "data in "+panel.Title, 20*time.Second, func() error {
				got, err := p.query(t.Context(), expr)
				if err == nil && len(got) == 0 {
					err = fmt.Errorf("none for %s", expr)
				}
				return err
			})
		}
	}
	p.firing(t, "HactlProgramSilent", false, 10*time.Second)
	c.must(t, "dev", "pause", "m2", "kube-apiserver")
	p.firing(t, "HactlProgramSilent", true, 20*time.Second)
	p.firing(t, "HactlProgramSilent", false, time.Minute) // the watchdog restarts it
}
