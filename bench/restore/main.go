// Command restore compares how fast a member's data are restored from a backup, and by etcdutl
// from a plain snapshot of the same data. It only prints results, and does not check them.
//
//	make bench-restore BENCH='-size 256'
package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/devcluster"
)

func main() {
	megabytes := flag.Int("size", 1024, "size of the data in MB")
	repeats := flag.Int("repeats", 5, "number of repetitions; the programs take turns")
	bin := flag.String("bin", "bin", "folder that contains hactl, podmaster and kube/")
	peers := flag.String("peers", "", "folder that contains the stock etcdutl")
	network := flag.String("network", "127.0.42.0", "loopback /24 for the master that creates the data")
	scratch := flag.String("scratch", "", "folder on the disk to measure; default: the system's temporary folder")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, *bin, *peers, *network, *scratch, *megabytes, *repeats); err != nil {
		fmt.Fprintln(os.Stderr, "bench/restore:", err)
		stop()
		os.Exit(1)
	}
}

type bench struct {
	dir, hactl, etcdutl string
	network             string
}

func run(ctx context.Context, bin, peers, network, scratch string, megabytes, repeats int) error {
	dir, err := os.MkdirTemp(scratch, "hactl-bench-restore-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	hactl, err := filepath.Abs(filepath.Join(bin, "hactl"))
	if err != nil {
		return err
	}
	b := &bench{dir: dir, hactl: hactl, etcdutl: filepath.Join(peers, "etcdutl"), network: network}
	if err := b.make(ctx, megabytes); err != nil {
		return err
	}
	for _, name := range []string{"backup.age", "snapshot.db"} {
		fi, err := os.Stat(filepath.Join(dir, name))
		if err != nil {
			return err
		}
		fmt.Printf("%-12s %6d MiB\n", name, fi.Size()>>20)
	}
	return b.compare(ctx, repeats)
}

// command runs a program, and returns its standard output.
func (b *bench) command(ctx context.Context, argv ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Run(); err != nil {
		return nil, fmt.Errorf("%s: %w\n%s", strings.Join(argv, " "), err, errs.String())
	}
	return out.Bytes(), nil
}

// make fills a master's etcd, and saves its data in both formats.
func (b *bench) make(ctx context.Context, megabytes int) (err error) {
	c := devcluster.New(filepath.Dir(b.hactl), filepath.Join(b.dir, "dev"), b.network)
	root := filepath.Join(c.Dir, "m1")
	if _, err := c.Up(ctx, "--masters", "1"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Purge(ctx)) }()
	if err := b.fill(ctx, root, megabytes); err != nil {
		return err
	}
	key, err := b.command(ctx, b.hactl, "backup", "key", "--root", root)
	if err == nil {
		err = os.WriteFile(filepath.Join(b.dir, "key"), key, 0o600)
	}
	if err != nil {
		return err
	}
	if _, err := b.command(ctx, b.hactl, "backup", "save", "--root", root, "--name", "m1", filepath.Join(b.dir, "backup.age")); err != nil {
		return err
	}
	_, err = b.command(ctx, b.hactl, "etcd", "snapshot", "save", "--root", root, filepath.Join(b.dir, "snapshot.db"))
	return err
}

// fill writes values similar to Kubernetes' objects, which can be compressed to about a third.
func (b *bench) fill(ctx context.Context, root string, megabytes int) error {
	files := filepath.Join(root, "etc/kubernetes/pki/etcd")
	conf, err := pki.ClientTLS(pki.Files{
		Cert: filepath.Join(files, "healthcheck-client.crt"), Key: filepath.Join(files, "healthcheck-client.key"), CA: filepath.Join(files, "ca.crt"),
	})
	if err != nil {
		return err
	}
	cl, err := clientv3.New(clientv3.Config{Endpoints: []string{"https://" + strings.TrimSuffix(b.network, "0") + "1:2379"}, TLS: conf, Logger: zap.NewNop()})
	if err != nil {
		return err
	}
	defer cl.Close()
	var g errgroup.Group
	g.SetLimit(16)
	for i := range megabytes * 16 {
		g.Go(func() error {
			rng := rand.New(rand.NewPCG(uint64(i), 1))
			var text strings.Builder
			for text.Len() < 64<<10 {
				fmt.Fprintf(&text, `{"name":"pod-%x","image":"registry.example.com/app:%d","phase":"Running"},`, rng.Uint64(), rng.IntN(100))
			}
			_, err := cl.Put(ctx, fmt.Sprintf("/bench/%d", i), text.String())
			return err
		})
	}
	return g.Wait()
}

// compare restores with both programs in turns, and prints the medians.
func (b *bench) compare(ctx context.Context, repeats int) error {
	took := map[string][]float64{}
	for i := range repeats {
		for name, argv := range map[string][]string{
			"hactl":   {b.hactl, "restore", "--yes", "--skip-test-restore", "--identity", filepath.Join(b.dir, "key"), "--name", "m1", "--allow-even", "--root", filepath.Join(b.dir, "to"), filepath.Join(b.dir, "backup.age")},
			"etcdutl": {b.etcdutl, "snapshot", "restore", filepath.Join(b.dir, "snapshot.db"), "--data-dir", filepath.Join(b.dir, "to")},
		} {
			began := time.Now()
			if _, err := b.command(ctx, argv...); err != nil {
				return err
			}
			took[name] = append(took[name], time.Since(began).Seconds())
			fmt.Fprintf(os.Stderr, "%d: %s %.2f s\n", i+1, name, time.Since(began).Seconds())
			if err := os.RemoveAll(filepath.Join(b.dir, "to")); err != nil {
				return err
			}
		}
	}
	median := func(name string) float64 {
		slices.Sort(took[name])
		return took[name][repeats/2]
	}
	fmt.Printf("hactl restore, decrypted and checked: %.2f s; etcdutl snapshot restore: %.2f s; %.2f times its speed (medians of %d)\n",
		median("hactl"), median("etcdutl"), median("etcdutl")/median("hactl"), repeats)
	return nil
}
