//go:build e2e && faults

package e2e

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/chain"
	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/programs"
	"github.com/hactl/hactl/test/testwait"
)

const inBucket = "s3://backups/prod"

// serveBucket runs a real S3 server, and points this test's commands to it. It returns the settings for masters.
func serveBucket(tb testing.TB) string {
	dir, port := folder(tb, programs.S3), must.Get(net.Listen("tcp", "127.0.0.1:0"))(tb)
	address, data, credentials := port.Addr().String(), tb.TempDir(), filepath.Join(tb.TempDir(), "credentials")
	server := exec.CommandContext(tb.Context(), filepath.Join(dir, "versitygw"), "--port", address, "--quiet", "posix", "--sidecar", tb.TempDir(), data)
	server.Env = []string{"ROOT_ACCESS_KEY=key", "ROOT_SECRET_KEY=secret"}
	err := errors.Join(port.Close(), os.Mkdir(filepath.Join(data, "backups"), 0o700),
		os.WriteFile(credentials, []byte("[default]\naws_access_key_id = key\naws_secret_access_key = secret\n"), 0o600), server.Start())
	must.Do(tb, err)
	tb.Cleanup(func() { _ = server.Wait() }) // it was killed
	for name, value := range map[string]string{"AWS_ENDPOINT_URL_S3": "http://" + address, "AWS_REGION": "us-east-1", "AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret"} {
		tb.Setenv(name, value)
	}
	return fmt.Sprintf("s3: {endpoint: 'http://%s', region: us-east-1, credentialsFile: %s}", address, credentials)
}

// streams waits until a master other than not keeps up with the bucket, and returns it.
func (c *cluster) streams(tb testing.TB, not string) (writer string) {
	tb.Helper()
	testwait.For(tb, "a continuous backup that keeps up", 3*time.Minute, func() error {
		var report status.Report
		r := c.run(tb.Context(), "dev", "status", "-o", "json")
		if err := json.Unmarshal([]byte(r.stdout), &report); err != nil || report.Backups == nil || len(report.Backups.Continuous) == 0 {
			return fmt.Errorf("%v: %w", r, err)
		}
		all := report.Backups.Continuous
		if writer = report.Backups.Unsaved().Master; writer == not || slices.ContainsFunc(all, func(s status.ContinuousBackup) bool { return !s.Current || s.Broke != nil }) {
			text, _ := json.Marshal(all)
			return errors.New(string(text))
		}
		return nil
	})
	return writer
}

// lose kills the cluster's processes that work in dir, at once.
func (c *cluster) lose(t *testing.T, dir string) {
	processes := must.Get(c.Processes())(t)
	for _, p := range processes {
		if args, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", p.PID)); strings.Contains(string(args), dir) {
			_ = syscall.Kill(p.PID, syscall.SIGKILL) // it may have ended with its parent
		}
	}
}

// rotateSecrets rotates until the Secrets need the new key; the rest waits for a compaction. It restarts the API
// servers at each stage, since they would only read their file once a minute.
func (c *cluster) rotateSecrets(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	var restarts sync.WaitGroup
	defer restarts.Wait()
	defer cancel()
	for _, m := range c.masters(t) {
		file := filepath.Join(c.Dir, m, "etc/kubernetes/encryption.yaml")
		was, _ := os.ReadFile(file) // the rotation fails without it
		restarts.Go(func() {
			for sleep.For(ctx, 100*time.Millisecond) {
				if now, err := os.ReadFile(file); err == nil && !slices.Equal(now, was) && c.run(ctx, "dev", "kill", m, "kube-apiserver").code == 0 {
					was = now
				}
			}
		})
	}
	rotate := c.Command(ctx, "secrets", "rotate", "--yes", "--root", c.root("m1"))
	said, err := rotate.StderrPipe()
	must.Do(t, errors.Join(err, rotate.Start()))
	defer func() { cancel(); _ = rotate.Wait() }() // it was killed
	for lines := bufio.NewScanner(said); lines.Scan(); {
		if strings.Contains(lines.Text(), "Secrets were rewritten") {
			return
		}
	}
	t.Fatal("the rotation has ended before it had rewritten the Secrets")
}

// acknowledged is a write to the API.
type acknowledged struct {
	name     string
	revision int64
	sent, at time.Time
}

// writes creates ConfigMaps of 2 KB with so many clients, until ctx ends. It returns them by revision.
func (c *cluster) writes(ctx context.Context, tb testing.TB, clients int, pause time.Duration) (all []acknowledged) {
	admin, err := c.Client()
	if err != nil {
		tb.Error(err)
		return nil
	}
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: admin.TLS, MaxIdleConnsPerHost: clients}, Timeout: 5 * time.Second}
	defer client.CloseIdleConnections()
	var mu sync.Mutex
	var writing sync.WaitGroup
	for range clients {
		writing.Go(func() {
			for sleep.For(ctx, pause) {
				var made struct {
					Metadata struct{ Name, ResourceVersion string }
				}
				body := `{"metadata": {"generateName": "w-"}, "data": {"text": "` + strings.Repeat("text ", 400) + `"}}`
				sent := time.Now()
				resp, err := client.Post(admin.Server+"/api/v1/namespaces/default/configmaps", "application/json", strings.NewReader(body))
				if err != nil {
					continue
				}
				answer, err := io.ReadAll(resp.Body)
				if errors.Join(err, resp.Body.Close(), json.Unmarshal(answer, &made)) == nil && resp.StatusCode == http.StatusCreated {
					revision, _ := strconv.ParseInt(made.Metadata.ResourceVersion, 10, 64)
					mu.Lock()
					all = append(all, acknowledged{made.Metadata.Name, revision, sent, time.Now()})
					mu.Unlock()
				}
			}
		})
	}
	writing.Wait()
	slices.SortFunc(all, func(a, b acknowledged) int { return int(a.revision - b.revision) })
	return all
}

// TestContinuousBackup loses the writer's master and rotates keys under a client, and then loses all masters. The
// only full backup is from before all that.
func TestContinuousBackup(t *testing.T) {
	old, c := newCluster(t, "127.0.171.0"), newCluster(t, "127.0.172.0")
	dropIn := tempFile(t, "backup.yaml", "etcd: {backup: {continuous: true, to: ['dir:///var/backups/hactl', '"+inBucket+"'], "+serveBucket(t)+"}}\n")
	old.up(t, "--drop-in", dropIn)
	lost := old.streams(t, "")
	key := tempFile(t, "key", old.must(t, "backup", "key", "--root", old.root("m1")).stdout)
	bases := old.must(t, "backup", "ls", inBucket).stdout
	first := inBucket + "/" + strings.Fields(bases[strings.LastIndex(strings.TrimSpace(bases), "\n"):])[0]
	k := kubectl{old.kubectl, old.Kubeconfig()}
	k.must(t, "", "create", "secret", "generic", "kept", "--from-literal=word=before")
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	written := make(chan []acknowledged, 1)
	go func() { written <- old.writes(ctx, t, 1, 100*time.Millisecond) }()

	old.lose(t, old.root(lost))
	began := time.Now()
	t.Logf("measure: %s has taken over from %s after %.1fs", old.streams(t, lost), lost, time.Since(began).Seconds())
	old.must(t, "dev", "start", lost)
	old.waitHealthy(t)
	old.rotateSecrets(t)
	old.waitHealthy(t)
	old.streams(t, "")
	t.Log(old.must(t, "dev", "status").stdout)
	stored := func() int64 {
		var latest struct{ To struct{ Revision int64 } }
		must.Do(t, json.Unmarshal([]byte(old.must(t, "backup", "verify", "-o", "json", "--identity", key, "--to", "latest", first).stdout), &latest))
		return latest.To.Revision
	}
	// mark makes a write, and returns its revision once the bucket has it.
	mark := func(name string) int64 {
		revision := must.Get(strconv.ParseInt(k.must(t, "", "create", "configmap", name, "-o", "jsonpath={.metadata.resourceVersion}"), 10, 64))(t)
		testwait.For(t, "the write "+name+" to reach the bucket", time.Minute, func() error {
			if has := stored(); has < revision {
				return fmt.Errorf("it has revision %d of %d", has, revision)
			}
			return nil
		})
		return revision
	}
	before, moment := mark("before"), time.Now()
	k.must(t, "", "delete", "secret", "kept")
	after := mark("after")
	t.Log(old.must(t, "backup", "verify", "--restore", "--to", "latest", "--root", old.root("m2")).stdout)

	old.lose(t, old.Dir)
	stop()
	all := <-written
	old.must(t, "dev", "down", "--purge", "--yes")
	latest := stored()
	gone := slices.DeleteFunc(slices.Clone(all), func(w acknowledged) bool { return w.revision <= latest })
	t.Logf("measure: %d of %d acknowledged writes are gone", len(gone), len(all))
	if latest < after {
		t.Errorf("the bucket had revision %d, and now ends at %d", after, latest)
	}

	// The restored cluster writes to the same bucket.
	c.up(t, "--masters", "1", "--drop-in", dropIn, "--restore", first, "--identity", key, "--to", moment.Format(time.RFC3339Nano))
	k = kubectl{c.kubectl, c.Kubeconfig()}
	k.prints(t, "YmVmb3Jl", "get", "secret", "kept", "-o", "jsonpath={.data.word}") // "before"
	there := strings.Fields(k.must(t, "", "get", "configmaps", "-o", "jsonpath={.items[*].metadata.name}"))
	if len(all) == 0 || all[0].revision > before || all[len(all)-1].sent.Before(moment) {
		t.Errorf("the %d writes were not on both sides of the moment", len(all))
	}
	for _, w := range all { // a change's time is when the writer saw it, so those in between can go either way
		if has := slices.Contains(there, w.name); has && w.sent.After(moment) || !has && w.revision <= before {
			t.Errorf("%s was written %v after the moment; restored: %v", w.name, w.at.Sub(moment), has)
		}
	}
	c.streams(t, "")
	for _, from := range []string{inBucket, first} {
		t.Log(c.must(t, "backup", "verify", "--identity", key, "--to", "latest", from).stdout)
	}
}

// BenchmarkContinuousBackup prints what the continuous backup costs in the API's write rate, and how many seconds
// of writes are missing in the bucket at any instant. Rounds with and without it alternate on the same cluster, so
// the benchmark starts the masters' commands itself.
func BenchmarkContinuousBackup(b *testing.B) {
	const rounds, round = 6, 4 * time.Second
	c := newCluster(b, "127.0.173.0")
	c.up(b, "--drop-in", tempFile(b, "backup.yaml", "etcd: {backup: {to: ['"+inBucket+"'], "+serveBucket(b)+"}}\n"))
	var saved struct{ Manifest backup.Manifest }
	bucket, err := backup.NewTarget(inBucket, backup.Options{})
	must.Do(b, errors.Join(err, json.Unmarshal([]byte(c.must(b, "backup", "save", "-o", "json", "--root", c.root("m1")).stdout), &saved)))
	for _, m := range c.masters(b) {
		must.Do(b, atomicfile.MkdirWrite(filepath.Join(layout.Layout{Root: c.root(m)}.ConfigDropIns(), "zz.yaml"), []byte("etcd: {backup: {continuous: true}}\n"), 0o600, 0o700))
	}
	stored := saved.Manifest.Revision
	look := func() int64 {
		if names, _ := chain.List(b.Context(), chain.FolderOf(bucket, saved.Manifest.ID), stored); len(names) > 0 {
			stored = names[len(names)-1].Last
		}
		return stored
	}
	var on, off, cpu, memory float64
	var missing []time.Duration
	run := func(continuous bool) float64 {
		ctx, stop := context.WithCancel(b.Context())
		var commands []*exec.Cmd
		defer func() {
			stop()
			for _, cmd := range commands {
				_ = cmd.Wait() // it was stopped
			}
		}()
		if continuous {
			for _, m := range c.masters(b) {
				cmd := c.Command(ctx, "backup", "stream", "--root", c.root(m))
				cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
				if commands = append(commands, cmd); cmd.Start() != nil {
					b.Fatal("it does not start")
				}
			}
			c.streams(b, "") // it has caught up with the round before
		}
		used := func() (seconds float64) {
			all, _ := c.Processes() // without them the result is 0
			for _, p := range all {
				if slices.ContainsFunc(commands, func(cmd *exec.Cmd) bool { return cmd.Process.Pid == p.PID }) {
					seconds, memory = seconds+p.CPU, max(memory, p.RSS)
				}
			}
			return seconds
		}
		before := used()
		load, end := context.WithTimeout(ctx, round)
		defer end()
		written := make(chan []acknowledged, 1)
		go func() { written <- c.writes(load, b, 16, 0) }()
		var looks []acknowledged
		for sleep.For(load, 370*time.Millisecond) { // also without it, since a listing costs something, too
			looks = append(looks, acknowledged{revision: look(), at: time.Now()})
		}
		all := <-written
		cpu += used() - before
		for _, l := range looks {
			if i := slices.IndexFunc(all, func(w acknowledged) bool { return w.revision > l.revision }); continuous && i >= 0 {
				missing = append(missing, max(0, l.at.Sub(all[i].at)))
			}
		}
		return float64(len(all)) / round.Seconds()
	}
	run(false)
	for i := range 2 * rounds {
		continuous := i%4 == 1 || i%4 == 2 // so that the growing data weighs on both
		rate := run(continuous)
		if fmt.Printf("continuous %-5v %.0f writes/s\n", continuous, rate); continuous {
			on += rate / rounds
		} else {
			off += rate / rounds
		}
	}
	slices.Sort(missing)
	for unit, value := range map[string]float64{
		"writes/s-without": off, "writes/s-with": on, "%-cost": 100 * (off - on) / off, "%-of-a-core": 100 * cpu / (rounds * round.Seconds()), "MiB-resident": memory,
		"s-lost-median": missing[len(missing)/2].Seconds(), "s-lost-worst": missing[len(missing)-1].Seconds(), "ns/op": 0,
	} {
		b.ReportMetric(value, unit)
	}
}
