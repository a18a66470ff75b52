// Command masters measures real masters on systemd hosts. Three hosts create a cluster with hactl
// bootstrap, all lose power and come back, all are wiped and restored from a backup, a fourth one
// joins, and the cluster is recovered from the last remaining master. The command only prints
// results, and does not check them.
//
//	sudo make bench-masters
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hactl/hactl/test/hostcluster"
	"github.com/hactl/hactl/test/hosts"
)

// limit bounds every wait.
const limit = 5 * time.Minute

func main() {
	repeats := flag.Int("repeats", 3, "number of repetitions, each on new hosts")
	bin := flag.String("bin", "bin", "folder that contains hactl, podmaster and kube/")
	verbose := flag.Bool("v", false, "show the output of bootstrap and join")
	only := flag.String("only", "", "after bootstrap, only measure one of these: power, restore, join, recover")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	b := &bench{bin: *bin, verbose: *verbose, only: *only, took: map[string][]time.Duration{}}
	for i := range *repeats {
		fmt.Fprintf(os.Stderr, "run %d of %d\n", i+1, *repeats)
		if err := b.run(ctx); err != nil {
			fmt.Fprintln(os.Stderr, "bench/masters:", err)
			stop()
			os.Exit(1)
		}
	}
	b.print()
}

// What is measured, and its goals.
var rows = []struct {
	name string
	aim  time.Duration // 0: none
}{
	{"bootstrap of three hosts, start to ready", 30 * time.Second},
	{"  … to hactl status healthy", 0},
	{"join of a fourth", 20 * time.Second},
	{"power cut of all, power to the first write", 30 * time.Second},
	{"  … to hactl status healthy", 0},
	{"  … of which the hosts' boot", 0},
	{"restore of 100 MB on empty hosts to a write", 20 * time.Second},
	{"  … to hactl status healthy", 0},
	{"hactl recover on the last master to a write", 15 * time.Second},
}

const (
	rowBootstrap = iota
	rowBootstrapHealthy
	rowJoin
	rowPower
	rowPowerHealthy
	rowBoot
	rowRestore
	rowRestoreHealthy
	rowRecover
)

type bench struct {
	*hostcluster.Cluster
	bin     string
	verbose bool
	only    string
	mu      sync.Mutex
	took    map[string][]time.Duration // by the row's number and name
}

func key(row int) string { return fmt.Sprintf("%d %s", row, rows[row].name) }

func (b *bench) add(row int, d time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.took[key(row)] = append(b.took[key(row)], d)
	fmt.Fprintf(os.Stderr, "%-45s %6.1f s\n", rows[row].name, d.Seconds())
}

func (b *bench) print() {
	fmt.Printf("%-45s %8s %8s %8s %8s   of %d\n", "", "min", "median", "max", "aim", len(b.took[key(rowBootstrap)]))
	for i, r := range rows {
		d := b.took[key(i)]
		if len(d) == 0 {
			continue
		}
		slices.Sort(d)
		aim := ""
		if r.aim > 0 {
			aim = fmt.Sprintf("%.0f s", r.aim.Seconds())
		}
		fmt.Printf("%-45s %6.1f s %6.1f s %6.1f s %8s\n", r.name, d[0].Seconds(), d[len(d)/2].Seconds(), d[len(d)-1].Seconds(), aim)
	}
}

// run measures everything once.
func (b *bench) run(ctx context.Context) (err error) {
	if b.Cluster, err = hostcluster.Up(ctx, b.bin, hosts.Config{Hosts: 4}); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.Down(context.WithoutCancel(ctx))) }()
	three := []string{"m1", "m2", "m3"}
	if err := errors.Join(b.GiveToken(ctx, time.Hour, b.Names()...), b.Configure(ctx, three...)); err != nil {
		return err
	}
	if err := b.bootstrap(ctx, three); err != nil {
		return err
	}
	masters := three
	for _, event := range []struct {
		name string
		do   func() error
	}{
		{"power", func() error { return b.powerCycle(ctx, three) }},
		{"restore", func() error { return b.restore(ctx, three) }},
		{"join", func() error { masters = append(masters, "m4"); return b.join(ctx) }},
		{"recover", func() error { return b.recover(ctx, masters) }},
	} {
		if b.only != "" && b.only != event.name {
			continue
		}
		if err := event.do(); err != nil {
			return err
		}
	}
	return nil
}

func (b *bench) hactl(ctx context.Context, host string, args ...string) (string, error) {
	cmd, err := b.Command(ctx, host, append([]string{hostcluster.Hactl}, args...)...)
	if err != nil {
		return "", err
	}
	var out strings.Builder
	cmd.Stdout = &out
	if b.verbose {
		cmd.Stderr = os.Stderr
	}
	err = cmd.Run()
	return out.String(), err
}

func (b *bench) bootstrap(ctx context.Context, names []string) error {
	began := time.Now()
	if err := b.Each(names, func(h *hosts.Host) error {
		_, err := b.hactl(ctx, h.Name(), "bootstrap")
		return err
	}); err != nil {
		return fmt.Errorf("bootstrap: %w", err)
	}
	b.add(rowBootstrap, time.Since(began))
	if err := b.healthy(ctx, names[0]); err != nil {
		return err
	}
	b.add(rowBootstrapHealthy, time.Since(began))
	return nil
}

func (b *bench) join(ctx context.Context) error {
	if err := b.Configure(ctx, b.Names()...); err != nil {
		return err
	}
	began := time.Now()
	if _, err := b.hactl(ctx, "m4", "join", "--allow-even"); err != nil {
		return fmt.Errorf("join: %w", err)
	}
	b.add(rowJoin, time.Since(began))
	return nil
}

// recover destroys all masters but one, and measures the time from the start of the command on
// that one.
func (b *bench) recover(ctx context.Context, masters []string) error {
	left, lost := masters[0], masters[1:]
	write, err := b.writer(ctx, []string{left}, "")
	if err != nil {
		return err
	}
	if err := b.PowerOff(ctx, lost...); err != nil {
		return err
	}
	command := []string{"recover", "--yes", "--lost", strings.Join(lost, ",")}
	if err := b.until(ctx, "a loss that shows", func() error {
		_, err := b.hactl(ctx, left, append(command, "--dry-run")...)
		return err
	}); err != nil {
		return err
	}
	began := time.Now()
	if _, err := b.hactl(ctx, left, command...); err != nil {
		return fmt.Errorf("recover: %w", err)
	}
	if err := b.until(ctx, "a write", write); err != nil {
		return err
	}
	b.add(rowRecover, time.Since(began))
	return nil
}

// powerCycle cuts the power of all hosts at once, and measures the time since it returned.
func (b *bench) powerCycle(ctx context.Context, names []string) error {
	write, err := b.writer(ctx, names, "")
	if err != nil {
		return err
	}
	if err := b.PowerOff(ctx, names...); err != nil {
		return err
	}
	began := time.Now()
	booted := make(chan error, 1)
	go func() {
		err := b.PowerOn(ctx, names...)
		b.add(rowBoot, time.Since(began))
		booted <- err
	}()
	if err := b.until(ctx, "a write", write); err != nil {
		return errors.Join(err, <-booted)
	}
	b.add(rowPower, time.Since(began))
	if err := <-booted; err != nil {
		return err
	}
	if err := b.healthy(ctx, names[0]); err != nil {
		return err
	}
	b.add(rowPowerHealthy, time.Since(began))
	if b.verbose {
		return b.Each(names, func(h *hosts.Host) error {
			out, err := h.Exec(ctx, "sh", "-c", "systemd-analyze blame --no-pager | head -n 8")
			fmt.Fprint(os.Stderr, out)
			return err
		})
	}
	return nil
}

// writer returns a function that makes one write as an administrator, through the first front
// door that answers. The written object contains text.
func (b *bench) writer(ctx context.Context, names []string, text string) (func() error, error) {
	conf, err := b.TLS(ctx, "admin.conf")
	if err != nil {
		return nil, err
	}
	client := &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DialContext: b.DialContext, DisableKeepAlives: true, TLSClientConfig: conf}}
	return func() error {
		answers := make(chan error, len(names))
		for _, n := range names {
			go func() { answers <- create(ctx, client, n, text) }()
		}
		var errs []error
		for range names {
			err := <-answers
			if err == nil {
				return nil
			}
			errs = append(errs, err)
		}
		return errors.Join(errs...)
	}, nil
}

func create(ctx context.Context, client *http.Client, host, text string) error {
	body := strings.NewReader(`{"apiVersion":"v1","kind":"ConfigMap","metadata":{"generateName":"after-"},"data":{"text":"` + text + `"}}`)
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+host+":6443/api/v1/namespaces/default/configmaps", body)
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusCreated {
		return fmt.Errorf("%s: %s", host, resp.Status)
	}
	return nil
}

func (b *bench) healthy(ctx context.Context, host string) error {
	return b.until(ctx, "a healthy cluster", func() error {
		_, err := b.Report(ctx, host)
		return err
	})
}

func (b *bench) until(ctx context.Context, what string, try func() error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		err := try()
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%s: %w", what, err)
		case <-time.After(200 * time.Millisecond):
		}
	}
}
