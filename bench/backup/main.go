// Command backup measures `hactl backup save` on a cluster of `hactl dev` with 1 GB of data. It
// compares time and memory with etcdctl's snapshot, and shows the effect on clients of the API.
// It only prints results, and does not check them.
//
//	make bench-backup
package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/drill/load"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/devcluster"
)

func main() {
	repeats := flag.Int("repeats", 5, "number of repetitions")
	size := flag.Int("size", 1000, "size of the data in MB")
	bin := flag.String("bin", "bin", "folder that contains hactl, podmaster and kube/")
	peers := flag.String("peers", "", "folder that contains the stock etcdctl")
	network := flag.String("network", "127.0.42.0", "loopback /24 for the masters")
	only := flag.String("only", "", "measure clients only during what this regular expression matches")
	flag.Parse()
	during, err := regexp.Compile(*only)
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench/backup: -only:", err)
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, *bin, *peers, *network, *size, *repeats, during); err != nil {
		fmt.Fprintln(os.Stderr, "bench/backup:", err)
		stop()
		os.Exit(1)
	}
}

func run(ctx context.Context, bin, peers, network string, size, repeats int, during *regexp.Regexp) (err error) {
	if bin, err = filepath.Abs(bin); err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "hactl-bench-")
	if err != nil {
		return err
	}
	c := devcluster.New(bin, filepath.Join(dir, "c"), network)
	c.DropIn = filepath.Join(dir, "quiet.yaml")
	if err := os.WriteFile(c.DropIn, []byte("etcd: {backup: {to: []}}\n"), 0o600); err != nil { // only ours
		return err
	}
	defer func() { err = errors.Join(err, c.Purge(ctx), os.RemoveAll(dir)) }()
	if _, err := c.Up(ctx); err != nil {
		return err
	}
	return measure(ctx, c, peers, size, repeats, during)
}

// measure compares the time of a backup with that of a snapshot by etcdctl, in turns. Then it shows
// the effect of backups on clients of the API.
func measure(ctx context.Context, c *devcluster.Cluster, peers string, mb, repeats int, during *regexp.Regexp) error {
	name, follower, err := findFollower(ctx, c)
	if err != nil {
		return err
	}
	l := layout.Layout{Root: filepath.Join(c.Dir, name)}
	dir := filepath.Join(l.PKI(), "etcd")
	files := pki.Files{Cert: filepath.Join(dir, "healthcheck-client.crt"), Key: filepath.Join(dir, "healthcheck-client.key"), CA: filepath.Join(dir, "ca.crt")}
	conf, err := pki.ClientTLS(files)
	if err != nil {
		return err
	}
	etcd, err := clientv3.New(clientv3.Config{Endpoints: []string{follower}, TLS: conf, Logger: zap.NewNop()})
	if err != nil {
		return err
	}
	defer etcd.Close()
	size, err := fill(ctx, etcd, mb)
	if err != nil {
		return err
	}
	fmt.Printf("\na backup of %.2f GB of etcd's data into a file on the same disk\n", float64(size)/1e9)
	out, err := os.MkdirTemp(c.Dir, "backups-")
	if err != nil {
		return err
	}
	backup := func(i int) *exec.Cmd {
		return exec.CommandContext(ctx, filepath.Join(c.Bin, "hactl"), "backup", "save", "--root", l.Root, "--name", name, filepath.Join(out, fmt.Sprint("backup", i)))
	}
	plain := func(i int) *exec.Cmd {
		return exec.CommandContext(ctx, filepath.Join(peers, "etcdctl"), "--endpoints", follower, "--cert", files.Cert, "--key", files.Key, "--cacert", files.CA,
			"--command-timeout", "10m", "snapshot", "save", filepath.Join(out, fmt.Sprint("snapshot", i)))
	}
	var ours, theirs, ourWork, theirWork []time.Duration
	var ourMemory, theirMemory int64
	for i := range repeats {
		for _, k := range []struct {
			cmd        *exec.Cmd
			took, work *[]time.Duration
			memory     *int64
		}{{plain(i), &theirs, &theirWork, &theirMemory}, {backup(i), &ours, &ourWork, &ourMemory}} {
			began := time.Now()
			if text, err := k.cmd.CombinedOutput(); err != nil {
				return fmt.Errorf("%v: %w\n%s", k.cmd, err, text)
			}
			*k.took = append(*k.took, time.Since(began))
			*k.work = append(*k.work, k.cmd.ProcessState.UserTime()+k.cmd.ProcessState.SystemTime())
			if u, ok := k.cmd.ProcessState.SysUsage().(*syscall.Rusage); ok {
				*k.memory = max(*k.memory, u.Maxrss>>10)
			}
			if err := os.Remove(k.cmd.Args[len(k.cmd.Args)-1]); err != nil {
				return err
			}
		}
	}
	show("hactl backup save", ours)
	show("peer: etcdctl snapshot save", theirs)
	show("CPU time", ourWork)
	show("peer: CPU time", theirWork)
	fmt.Printf("  %-42s %d MiB, etcdctl %d MiB\n", "maximum memory", ourMemory, theirMemory)
	memory, err := os.MkdirTemp("/dev/shm", "hactl-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(memory)
	file := filepath.Join(out, "gentle")
	save := []string{"save", "--gentle", "--root", l.Root, "--name", name, file}
	if _, err := inTurns(ctx, c, save...); err != nil {
		return err
	}
	restore := []string{"verify", "--restore", "--gentle", "--calm", "15m", "--root", l.Root}
	works := []work{
		{"a compaction of etcd's history", func() ([]time.Time, error) {
			err := compact(ctx, etcd)
			ended := time.Now()
			time.Sleep(2 * turn)
			return []time.Time{ended}, err
		}},
		{"a backup", func() ([]time.Time, error) {
			if err := os.Remove(file); err != nil {
				return nil, err
			}
			return inTurns(ctx, c, save...)
		}},
		{"a test restore in memory", func() ([]time.Time, error) { // as the agents do it on systemd hosts
			return inTurns(ctx, c, slices.Concat(restore, []string{"--scratch", memory, file})...)
		}},
		{"a test restore on the disk", func() ([]time.Time, error) { return inTurns(ctx, c, append(restore, file)...) }},
	}
	return meanwhile(ctx, c, repeats, slices.DeleteFunc(works, func(w work) bool { return !during.MatchString(w.name) }))
}

// work is what is done while clients are measured. do returns when it was interrupted, continued,
// interrupted, and so on.
type work struct {
	name string
	do   func() ([]time.Time, error)
}

// turn is how long a command runs before it is frozen for as long. So whatever else happens on the
// machine affects both halves of a measurement.
const turn = 5 * time.Second

// inTurns runs a backup command with low priority, like the agents.
func inTurns(ctx context.Context, c *devcluster.Cluster, args ...string) (turns []time.Time, err error) {
	cmd := exec.CommandContext(ctx, "nice", append([]string{"-n", "19", filepath.Join(c.Bin, "hactl"), "backup"}, args...)...)
	var text bytes.Buffer
	cmd.Stdout, cmd.Stderr = &text, &text
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	for next, other := syscall.SIGSTOP, syscall.SIGCONT; ; next, other = other, next {
		select {
		case err := <-ended:
			if err != nil {
				return nil, fmt.Errorf("%w\n%s", err, text.String())
			}
			return turns, nil
		case <-time.After(turn):
			turns = append(turns, time.Now())
			if err := cmd.Process.Signal(next); err != nil && !errors.Is(err, os.ErrProcessDone) {
				return nil, errors.Join(err, cmd.Process.Kill())
			}
		}
	}
}

// compact removes etcd's history, as an API server does every five minutes.
func compact(ctx context.Context, etcd *clientv3.Client) error {
	now, err := etcd.Get(ctx, "/bench/")
	if err != nil {
		return err
	}
	_, err = etcd.Compact(ctx, now.Header.Revision, clientv3.WithCompactPhysical())
	return err
}

// findFollower returns a master whose member is not the leader, and the member's address. The agents
// also make their backups on such a master.
func findFollower(ctx context.Context, c *devcluster.Cluster) (name, address string, err error) {
	leader, err := c.EtcdLeader(ctx)
	if err != nil {
		return "", "", err
	}
	for i, m := range []string{"m1", "m2", "m3"} {
		if m != leader {
			return m, fmt.Sprintf("https://%s.%d:2379", strings.TrimSuffix(c.Network, ".0"), i+1), nil
		}
	}
	return "", "", errors.New("no follower")
}

// fill writes data that can be compressed to about a third, like Kubernetes' objects.
func fill(ctx context.Context, etcd *clientv3.Client, mb int) (int64, error) {
	const objects = 64 // in a MB; a quarter of them is written again, so that etcd has history
	rng := rand.New(rand.NewPCG(1, 2))
	for i := range mb {
		value := bytes.Repeat([]byte(`{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"`), 1<<20/58)
		for at := 0; at < len(value)-20; at += 58 {
			for k := range 20 {
				value[at+k] = byte(rng.IntN(256))
			}
		}
		puts, n := make([]clientv3.Op, objects), len(value)/objects
		for k := range puts {
			puts[k] = clientv3.OpPut(fmt.Sprintf("/bench/%04d-%02d", i, k), string(value[k*n:(k+1)*n]))
		}
		for _, txn := range [][]clientv3.Op{puts, puts[:objects/4]} {
			if _, err := etcd.Txn(ctx).Then(txn...).Commit(); err != nil {
				return 0, fmt.Errorf("fill etcd: %w", err)
			}
		}
	}
	st, err := etcd.Status(ctx, etcd.Endpoints()[0])
	if err != nil {
		return 0, err
	}
	return st.DbSize, nil
}

// readEvery is the interval between two reads.
const readEvery = 5 * time.Millisecond

// settles is how long after an interruption the work may still affect others.
const settles = time.Second

// meanwhile prints how long clients wait for the API during other work, and while that is interrupted.
func meanwhile(ctx context.Context, c *devcluster.Cluster, repeats int, works []work) error {
	cl, err := c.Client()
	if err != nil {
		return err
	}
	fmt.Printf("\na read of the API through the control-plane endpoint, 200 a second: 99th percentile in %v (median), and maximum\n", window)
	for _, w := range works {
		var with, without windows
		for range repeats {
			loadCtx, stop := context.WithCancel(ctx)
			results := make(chan []load.Result, 1)
			go func() {
				results <- load.Run(loadCtx, load.Config{
					TLS: cl.TLS, Every: readEvery, KeepConnections: true,
					Request: func(ctx context.Context, _ int) (*http.Request, error) {
						return http.NewRequestWithContext(ctx, http.MethodGet, cl.Server+"/api/v1/namespaces/default", nil)
					},
				})
			}()
			turns, err := w.do()
			stop()
			reads := <-results
			if err != nil {
				return fmt.Errorf("%s: %w", w.name, err)
			}
			for i := 0; len(reads) > 0; i++ {
				n := len(reads)
				if i < len(turns) {
					n, _ = slices.BinarySearchFunc(reads, turns[i], func(r load.Result, t time.Time) int { return r.Due.Compare(t) })
				}
				if i%2 == 0 {
					with = append(with, split(reads[:n])...)
				} else {
					without = append(without, split(reads[min(n, int(settles/readEvery)):n])...)
				}
				reads = reads[n:]
			}
		}
		fmt.Printf("  during %-30s %s; while it was interrupted %s\n", w.name, with, without)
	}
	return nil
}

// window is the time whose reads have a percentile of their own.
const window = 2 * time.Second

// split returns how long the reads took, by windows.
func split(reads []load.Result) (all windows) {
	for len(reads) > 0 {
		n := min(int(window/readEvery), len(reads))
		took := make([]time.Duration, n)
		for i, r := range reads[:n] {
			took[i] = r.End.Sub(r.Due)
		}
		all, reads = append(all, took), reads[n:]
	}
	return all
}

// windows are how long the reads took in each window.
type windows [][]time.Duration

// String returns the median of the windows' 99th percentiles, which a single bad moment of the machine
// does not change, and the maximum.
func (h windows) String() string {
	var slow []time.Duration
	longest := time.Duration(0)
	for _, took := range h {
		slices.Sort(took)
		slow = append(slow, took[len(took)*99/100])
		longest = max(longest, took[len(took)-1])
	}
	if len(slow) == 0 {
		return "none"
	}
	slices.Sort(slow)
	return fmt.Sprintf("%v and %v", slow[len(slow)/2].Round(precision), longest.Round(precision))
}

const precision = 100 * time.Microsecond

func show(label string, took []time.Duration) {
	slices.Sort(took)
	fmt.Printf("  %-42s median %8v   min %8v   max %8v   (%d)\n", label, took[len(took)/2].Round(precision),
		took[0].Round(precision), took[len(took)-1].Round(precision), len(took))
}
