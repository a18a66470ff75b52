// Command lb measures load balancers on this machine, one after the other, with the same
// backends. It prints each one's ratio to HAProxy, which it measures directly before and after,
// and finally whether hactl meets its goals. It needs haproxy, nginx (with the stream module) and
// wrk in PATH, and takes about ten minutes.
//
//	go run ./bench/lb                     everything
//	go run ./bench/lb -only small,conn    some of it
//	go run ./bench/lb -congestion cubic   with the kernel's default, even if this machine uses another one
//
// Client, balancer and backend share the machine, so compare ratios, not absolute numbers.
// test/faults/lb measures what happens when API servers fail.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"
)

type options struct {
	hactl   string
	rounds  int
	slice   time.Duration
	only    []string
	proxies []string
	idle    int
	dir     string
	goals   *goals
}

func main() {
	var (
		o                      options
		only, proxies, control string
	)
	if len(os.Args) > 1 && os.Args[1] == naiveCommand {
		exit(naive(os.Args[2:]))
	}
	flag.StringVar(&o.hactl, "hactl", "", "path of hactl; empty: build it")
	flag.IntVar(&o.rounds, "rounds", 6, "rounds of each workload; the other balancers are only measured in every second round")
	flag.DurationVar(&o.slice, "time", 2*time.Second, "length of one slice")
	flag.StringVar(&only, "only", "small,conn,bulk,latency,idle,slow,probes", "workloads")
	flag.StringVar(&proxies, "proxies", "hactl,hactl-hello,haproxy-splice,haproxy-auto,nginx,naive", "balancers to compare with haproxy; haproxy-auto has option splice-auto")
	flag.IntVar(&o.idle, "idle", 50000, "number of idle connections, if the limit of open files allows it")
	flag.StringVar(&control, "congestion", "", "TCP congestion control for all, such as cubic, the kernel's default; uses a separate network namespace (needs root); empty: the machine's")
	flag.Parse()
	if control != "" {
		if os.Getenv(inNamespace) == "" {
			exit(runInNamespace())
		}
		if err := enterNamespace(control); err != nil {
			exit(err)
		}
	}
	o.only, o.proxies = strings.Split(only, ","), strings.Split(proxies, ",")
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	err := run(ctx, o)
	stop()
	exit(err)
}

func exit(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench/lb:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

func run(ctx context.Context, o options) error {
	begin := time.Now()
	for _, tool := range []string{"haproxy", "nginx", "wrk"} {
		if _, err := exec.LookPath(tool); err != nil {
			return fmt.Errorf("%w: apt-get install haproxy nginx libnginx-mod-stream wrk", err)
		}
	}
	dir, err := os.MkdirTemp("", "bench-lb-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	o.dir, o.goals = dir, &goals{}
	if err := o.build(ctx); err != nil {
		return err
	}
	fmt.Printf("%s, %d CPUs, Linux %s, congestion control %s, %s; load average before: %s\n", firstLine("haproxy", "-v"), runtime.NumCPU(), release(), congestion(), runtime.Version(), loadAverage())
	b, err := startBackends(ctx, dir, o.idle)
	if err != nil {
		return err
	}
	defer b.stop()
	for _, w := range o.only {
		if err := o.measure(ctx, b, w); err != nil {
			return fmt.Errorf("%s: %w", w, err)
		}
	}
	fmt.Printf("\nload average after: %s; it took %v\n", loadAverage(), time.Since(begin).Round(time.Second))
	o.goals.print()
	return nil
}

func (o options) measure(ctx context.Context, b *backends, workload string) error {
	switch workload {
	case "idle":
		return measureIdle(ctx, o, b)
	case "slow":
		return measureSlow(ctx, o, b)
	case "probes":
		return measureProbes(ctx, o, b)
	}
	return measureLoad(ctx, o, b, workload)
}

// build builds the hactl program unless one is given.
func (o *options) build(ctx context.Context) error {
	if o.hactl != "" {
		return nil
	}
	o.hactl = filepath.Join(o.dir, "hactl-program") // because the balancer called hactl has a folder of that name here
	cmd := exec.CommandContext(ctx, "go", "build", "-trimpath", "-gcflags=all=-dwarf=false", "-ldflags", "-s -w", "-o", o.hactl, "github.com/hactl/hactl/cmd/hactl")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build hactl: %w\n%s", err, out)
	}
	return nil
}

func firstLine(name string, args ...string) string {
	out, _ := exec.Command(name, args...).Output()
	line, _, _ := strings.Cut(string(out), " 20")
	return strings.TrimSpace(line)
}

func release() string {
	data, _ := os.ReadFile("/proc/sys/kernel/osrelease")
	return strings.TrimSpace(string(data))
}

func loadAverage() string {
	data, _ := os.ReadFile("/proc/loadavg")
	f := strings.Fields(string(data))
	return strings.Join(f[:min(3, len(f))], " ")
}
