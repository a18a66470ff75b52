//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/test/acceptance"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// TestThreeMasters follows a cluster from up to down: refused commands, failures that clients do
// not notice or that status reports, and the workload in test/acceptance/README.md. All of this uses the
// same cluster, because starting API servers takes most of the time.
func TestThreeMasters(t *testing.T) {
	c := newCluster(t, "127.0.22.0")

	t.Run("an interrupted up leaves nothing running", func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute) // if it were killed, its processes would remain
		defer cancel()
		cmd := c.Command(ctx, "dev", "up", "--network", c.Network, "--front-door", c.Endpoint)
		must.Do(t, cmd.Start())
		testwait.For(t, "the first process of a master", time.Minute, func() error {
			if len(processes(c.Dir, "kube-apiserver")) == 0 {
				return fmt.Errorf("no kube-apiserver yet")
			}
			return nil
		})
		must.Do(t, cmd.Process.Signal(syscall.SIGINT))
		if err := cmd.Wait(); err == nil {
			t.Error("an interrupted up exits 0")
		}
		c.nothingRuns(t)
	})

	c.up(t)
	before := c.daemons()
	if len(before) < 20 {
		t.Fatalf("only %d processes after up: %v", len(before), before)
	}

	t.Run("a second up changes nothing", func(t *testing.T) {
		r := c.must(t, "dev", "up")
		if after := c.daemons(); fmt.Sprint(after) != fmt.Sprint(before) {
			t.Errorf("processes changed\nbefore %v\nafter  %v\n%v", before, after, r)
		}
		for _, want := range []string{"kubeconfig: " + c.Kubeconfig(), "get --raw /readyz", "dev stop m2"} {
			if !strings.Contains(r.stdout, want) {
				t.Errorf("output lacks %q:\n%s", want, r.stdout)
			}
		}
	})

	t.Run("refusals", func(t *testing.T) {
		for _, k := range []struct {
			name string
			args []string
			code int
			want []string
		}{
			{"another number of masters", []string{"dev", "up", "--masters", "5"}, 3, []string{"--masters 3, not 5", "down --purge"}},
			{"an even number", []string{"dev", "up", "--dir", t.TempDir(), "--masters", "2"}, 2, []string{"--masters 2"}},
			{"a missing program", []string{"dev", "up", "--kube-bin", "/nowhere"}, 1, []string{"/nowhere/kube-apiserver", "make build kube"}},
			{"a port that is taken", []string{"dev", "up", "--dir", filepath.Join(t.TempDir(), "x"), "--network", "127.0.23.0", "--front-door", c.Endpoint}, 1, []string{c.Endpoint + " is taken by process", "hactl"}},
			{"no such master", []string{"dev", "stop", "m9"}, 2, []string{`no master "m9"`}},
			{"no such process", []string{"dev", "kill", "m1", "nginx"}, 1, []string{"nginx", "kube-apiserver"}},
			{"a folder with something else in it", []string{"dev", "up", "--dir", "/etc"}, 3, []string{"not empty"}},
			{"start of what runs", []string{"dev", "start", "m1"}, 1, []string{"running already"}},
			{"no folder", []string{"dev", "status", "--dir", "/nowhere"}, 1, []string{"no dev cluster", "hactl dev up"}},
			{"a missing argument", []string{"dev", "kill", "m1"}, 2, []string{"MASTER PROCESS"}},
		} {
			t.Run(k.name, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				r := c.run(ctx, k.args...)
				if r.code != k.code {
					t.Errorf("exit %d, want %d: %v", r.code, k.code, r)
				}
				for _, want := range k.want {
					if !strings.Contains(r.stderr, want) {
						t.Errorf("no %q in: %v", want, r)
					}
				}
			})
		}
		if after := c.daemons(); fmt.Sprint(after) != fmt.Sprint(before) {
			t.Errorf("a refused command changed the processes\nbefore %v\nafter  %v", before, after)
		}
	})

	t.Run("an idle master reads no keys", func(t *testing.T) { c.rests(t) })

	t.Run("every daemon tells of itself", func(t *testing.T) { c.daemonsTell(t) })

	t.Run("Prometheus sees", func(t *testing.T) { c.prometheusSees(t) })

	t.Run("drill", func(t *testing.T) { c.drills(t) })

	t.Run("support", func(t *testing.T) { c.supports(t) })

	t.Run("status tells", func(t *testing.T) { c.statusTells(t) })

	t.Run("rights", func(t *testing.T) { c.rights(t) })

	t.Run("the applier of add-ons is killed", c.appliers)

	// This comes late, because an agent records its first figures after a minute.
	t.Run("the dashboard elsewhere", func(t *testing.T) { c.showsElsewhere(t) })

	t.Run("acceptance", func(t *testing.T) { acceptance.Run(t, c.acceptance(t)) })

	t.Run("a maintenance lapses", func(t *testing.T) {
		c.must(t, "maintenance", "begin", "--lapse=1h", "--root", c.root("m1"), "m3")
		c.must(t, "maintenance", "renew", "--lapse=1s", "--root", c.root("m2"), "m3")
		testwait.For(t, "an agent to end it", 3*time.Minute, func() error {
			if listed := c.must(t, "maintenance", "ls", "--root", c.root("m1")).stdout; listed != "" {
				return fmt.Errorf("still in maintenance: %s", listed)
			}
			return nil
		})
		c.waitHealthy(t)
	})

	t.Run("logs", func(t *testing.T) {
		if r := c.must(t, "dev", "logs", "m1", "etcd", "-n", "5"); strings.Count(r.stdout, "\n") != 5 {
			t.Errorf("want 5 lines: %v", r)
		}
		if r := c.must(t, "dev", "logs", "m1"); !strings.Contains(r.stdout, "kube-apiserver | ") || !strings.Contains(r.stdout, "hactl-lb | ") {
			t.Errorf("not all processes: %.2000s", r.stdout)
		}
	})

	t.Run("keys are private", func(t *testing.T) { keysArePrivate(t, c.Dir) })

	t.Run("down stops everything and keeps the data", func(t *testing.T) {
		c.answer(t, admin, "create", "configmap", "kept")
		c.must(t, "dev", "down")
		c.nothingRuns(t)
		if rep, r := c.status(t); rep.Verdict != "down" || r.code != 5 || !rep.tells("nothing-answers", "") {
			t.Errorf("status of what is down: %v", r)
		}
		if r := c.must(t, "dev", "events"); !strings.Contains(r.stdout, "Z  m3 ") || r.stderr != "" {
			t.Errorf("the events of masters that are down: %v", r)
		}
		c.up(t)
		c.waitHealthy(t)
		c.answer(t, admin, "get", "configmap", "kept")
	})

	t.Run("nobody notices", func(t *testing.T) { c.nobodyNotices(t) })

	t.Run("without the additions to etcd", func(t *testing.T) { c.runsStock(t) })

	if t.Failed() {
		c.keepLogs(t)
	}
	t.Run("down --purge leaves nothing", func(t *testing.T) {
		c.must(t, "dev", "down", "--purge", "--yes")
		c.nothingRuns(t)
		if _, err := os.Stat(c.Dir); !os.IsNotExist(err) {
			t.Errorf("the folder is still there: %v", err)
		}
	})
}

// daemonsTell checks the health and the metrics of each daemon on each host.
func (c *cluster) daemonsTell(t *testing.T) {
	for i := range c.masters(t) {
		host := c.Address(i + 1)
		for what, port := range map[string]int{"etcd": 2381, "balancer": 9445, "agent": 9446, "podmaster of the scheduler": 9450, "podmaster of the controllers": 9451} {
			tells(t, host+" "+what, fmt.Sprintf("http://%s:%d", host, port))
		}
	}
	tells(t, "front door", "http://"+c.Address(100)+":9445")
	for _, args := range [][]string{{"--version"}, {"version"}, {"agent", "--version"}, {"etcd", "run", "--version"}, {"lb", "run", "--version"}} {
		if r := c.must(t, args...); !strings.HasPrefix(r.stdout, "hactl") {
			t.Errorf("%v", r)
		}
	}
}

func tells(t *testing.T, what, url string) {
	t.Helper()
	for path, want := range map[string]string{"/livez": "", "/readyz": "", "/metrics": "# HELP "} {
		testwait.For(t, what+path, 20*time.Second, func() error { return pageHas(http.DefaultClient, url+path, want) })
	}
}

// pageHas returns an error unless a page is served, with all of these texts.
func pageHas(client *http.Client, url string, texts ...string) error {
	resp, err := client.Get(url)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	if err != nil {
		return err
	}
	for _, want := range texts {
		if resp.StatusCode != http.StatusOK || !strings.Contains(string(page), want) {
			return fmt.Errorf("%s: %s, want %q in:\n%.2000s", url, resp.Status, want, page)
		}
	}
	return nil
}

// daemons returns the cluster's permanent processes, without an agent's backups.
func (c *cluster) daemons() []string { return c.pids("backup") }

// pids lists all processes of the cluster, by what they run.
func (c *cluster) pids(without ...string) []string {
	var all []string
	for _, p := range []string{"hactl", "podmaster", "kube-apiserver", "kube-scheduler", "kube-controller-manager"} {
		for _, pid := range processes(c.Dir, p, without...) {
			all = append(all, fmt.Sprintf("%s:%d", p, pid))
		}
	}
	return all
}

// nothingRuns checks that no process of the cluster remains, and that its ports are free.
func (c *cluster) nothingRuns(t *testing.T) {
	t.Helper()
	testwait.For(t, "supervisors, which have let go of their sockets, to end", 20*time.Second, func() error {
		if left := c.pids(); len(left) > 0 {
			return fmt.Errorf("still running: %v", left)
		}
		return nil
	})
	ln, err := net.Listen("tcp", c.Endpoint)
	if err != nil {
		t.Errorf("the front door's port is not free: %v", err)
		return
	}
	ln.Close()
}

// keysArePrivate checks the mode of every file that others must not read.
func keysArePrivate(t *testing.T, dir string) {
	t.Helper()
	seen := 0
	err := filepath.Walk(dir, func(path string, fi os.FileInfo, err error) error {
		if err != nil {
			return err
		}
		name := fi.Name()
		secret := strings.HasSuffix(name, ".key") || strings.HasSuffix(name, ".conf") || name == "token" || name == "kubeconfig" || name == "encryption.yaml"
		if fi.Mode().IsRegular() && secret {
			seen++
			if fi.Mode().Perm() != 0o600 {
				t.Errorf("%s has mode %v, want 0600", path, fi.Mode().Perm())
			}
		}
		if fi.IsDir() && (name == "pki" || path == dir) && fi.Mode().Perm() != 0o700 {
			t.Errorf("%s has mode %v, want 0700", path, fi.Mode().Perm())
		}
		return nil
	})
	must.Do(t, err)
	if seen < 20 {
		t.Errorf("only %d secret files seen", seen)
	}
}
