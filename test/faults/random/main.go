package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/drill"
	"github.com/hactl/hactl/test/devcluster"
	"github.com/hactl/hactl/test/history/once"
	"github.com/hactl/hactl/test/history/terms"
)

// workCommand is the argument that makes this program the singleton's program.
const workCommand = "work"

func main() {
	if len(os.Args) == 3 && os.Args[1] == workCommand {
		log := filepath.Join(os.Args[2], os.Getenv("PODMASTER_HOLDER"))
		fmt.Fprintln(os.Stderr, terms.Work(log, 0, func(int64) {}))
		os.Exit(1)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx); err != nil {
		fmt.Println("verdict:", err)
		os.Exit(1)
	}
}

// trial is a cluster, and the results so far.
type trial struct {
	*cluster
	dir  string // has everything
	seed uint64
	last terms.Term // the newest term of the earlier pairs
}

// newTrial makes a folder for a cluster of these programs.
func newTrial(programs string, masters int, seed uint64) (*trial, error) {
	dir, err := os.MkdirTemp("", "hactl-faults-")
	if err != nil {
		return nil, err
	}
	dev := devcluster.New(programs, filepath.Join(dir, "dev"), network)
	dev.DropIn, dev.Masters = filepath.Join(dir, "settings.yaml"), masters
	t := &trial{dir: dir, seed: seed, cluster: &cluster{Cluster: dev, disk: map[string]*drill.Machine{}, logs: filepath.Join(dir, "terms"), disks: filepath.Join(dir, "disks")}}
	for i := range masters {
		m := fmt.Sprintf("m%d", i+1)
		t.names = append(t.names, m)
		t.disk[m] = &drill.Machine{Dir: filepath.Join(t.Dir, m)}
	}
	return t, nil
}

func run(ctx context.Context) error {
	seed := flag.Uint64("seed", rand.Uint64N(1<<32), "the pairs of faults, as printed by the run that is to be repeated")
	first := flag.Uint64("first", 1, "the pair to begin with")
	long := flag.Duration("for", time.Hour, "how long to go on; the last pair is finished")
	masters := flag.Int("masters", 3, "how many masters: 3 or 5")
	only := flag.String("only", "", "cause only the faults whose names match this regular expression, one at a time")
	bin := flag.String("bin", "bin", "folder of hactl, podmaster and kube/")
	mutant := flag.String("mutant", "", "instead, check that the judges catch this broken version of hactl; list: print their names")
	flag.Parse()
	if *mutant == "list" {
		fmt.Println(strings.Join(slices.Sorted(maps.Keys(mutants)), "\n"))
		return nil
	}
	pairs, err := plan(*seed, *masters, *only)
	if err != nil {
		return err
	}
	if err := private(); err != nil {
		return err
	}
	programs, err := filepath.Abs(*bin)
	if err != nil {
		return err
	}
	if *mutant != "" {
		return tryMutant(ctx, programs, *mutant)
	}
	t, err := newTrial(programs, *masters, *seed)
	if err != nil {
		return err
	}
	same := fmt.Sprintf("make faults-random SEED=%d MASTERS=%d", t.seed, *masters)
	if *only != "" {
		same += fmt.Sprintf(" ONLY='%s'", *only)
	}
	fmt.Printf("seed %d; the same again: %s\n", t.seed, same)
	n, failed := *first, t.up(ctx)
	for end := time.Now().Add(*long); failed == nil && ctx.Err() == nil && time.Now().Before(end); n++ {
		failed = t.suffer(ctx, n, pairs(n))
	}
	interrupted := ctx.Err() != nil // and not only while the cluster ends after a failure
	failed = errors.Join(failed, t.end(context.WithoutCancel(ctx)))
	switch {
	case interrupted:
		return errors.Join(errors.New("interrupted; until then no rule was broken"), os.RemoveAll(t.dir))
	case failed != nil:
		return fmt.Errorf("%w\nlogs and disks: %s\nthe same pair again: %s FIRST=%d", failed, t.dir, same, max(n-1, *first))
	}
	fmt.Printf("verdict: %d pairs; one order in each history, no acknowledged write lost, none applied twice, no news missed, never two holders, tokens only grew, healthy after each\n", n-*first)
	return os.RemoveAll(t.dir)
}

// private returns an error unless this process has its own network, because the faults affect all
// of it.
func private() error {
	all, err := net.Interfaces()
	if err != nil {
		return err
	}
	if len(all) != 1 || os.Getppid() != 1 {
		return errors.New("this is for a network and a process namespace of its own: make faults-random")
	}
	_, err = exec.LookPath("nft")
	return err
}

// errBroken is returned if a judge has found a broken rule.
var errBroken = errors.New("breaks a rule")

// suffer causes the n-th pair of faults like a drill, and checks the results.
func (t *trial) suffer(ctx context.Context, n uint64, p pair) error {
	if _, err := t.healthy(ctx); err != nil {
		return err
	}
	t.say("pair %d", n)
	clients, err := t.clients(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = clients.End(ctx) }() // the next pair deletes what is left
	lists, done, err := t.lists(ctx, fmt.Sprintf("pair-%d", n))
	if err != nil {
		return err
	}
	defer done()
	updating, stop := context.WithCancel(ctx)
	defer stop()
	updates := once.Begin(updating, appendPause, lists...)
	defer updates.End()
	var (
		r     drill.Report
		seats map[seat][]string
		late  []func(context.Context) error
	)
	err = drill.Run{
		Within: loadedFor,
		Work:   func(ctx context.Context) []drill.ClientResult { defer stop(); return clients.Run(ctx) },
		Check:  func(ctx context.Context) (err error) { seats, err = t.healthy(ctx); return err },
		Harm:   func(ctx context.Context) (err error) { late, err = t.strike(ctx, p, seats); return err },
		Heal:   func(ctx context.Context) error { return t.mend(ctx, late) },
		Well:   func(ctx context.Context) bool { _, err := t.seats(ctx); return err == nil },
	}.Do(ctx, &r)
	if err == nil && r.Well.IsZero() {
		_, err = t.healthy(ctx)
		r.Well = time.Now()
	}
	if err != nil {
		return err
	}
	last, cancel := context.WithTimeout(ctx, answersWithin)
	defer cancel()
	writes := clients.Judge(last)
	appends, wrong := updates.Judge(last)
	terms, err := t.judgeTerms()
	err = errors.Join(wrong, err)
	if writes.Wrong != "" {
		err = errors.Join(errors.New(writes.String()), err)
	}
	if err != nil {
		return fmt.Errorf("pair %d %w: %w", n, errBroken, err)
	}
	r.Measure()
	t.say("  healthy after %.1fs; %s; %d appends, none twice; longest gap %.1fs (%s); %d terms, never two",
		r.Well.Sub(r.Healed).Seconds(), writes, appends, r.Worst().Gap, r.Worst().Client, terms)
	return nil
}

const (
	// loadedFor is how long the clients go on after the faults, at most. They never slow down, and their pods pile
	// up, so a machine that is too busy for them would never recover.
	loadedFor = 30 * time.Second
	// answersWithin is how long a healthy cluster may take to give all clients their last answers.
	answersWithin = 2 * time.Minute
)

func (t *trial) say(format string, args ...any) {
	fmt.Printf(time.Now().Format(time.TimeOnly)+" "+format+"\n", args...)
}

// strike causes and ends the pair's faults, each at its time. One can prevent the other, or its repair,
// which is then returned.
func (t *trial) strike(ctx context.Context, p pair, seats map[seat][]string) (late []func(context.Context) error, err error) {
	var mu sync.Mutex // for late and begun
	begun := 0
	var both errgroup.Group
	for _, s := range p {
		both.Go(func() error {
			if !sleep.For(ctx, s.after) {
				return ctx.Err()
			}
			mu.Lock()
			begun++
			alone := begun == 1
			mu.Unlock()
			t.say("  %s: %s (%s), for %.1fs", s.name, s.on, strings.Join(seats[s.on], ", "), s.lasts.Seconds())
			heal, err := s.harm(ctx, t.cluster, seats[s.on])
			if err != nil && (alone || !errors.Is(err, errPrevented)) {
				return fmt.Errorf("%s: %w", s.name, err)
			} else if err != nil {
				t.say("  %s: %v", s.name, err)
			}
			sleep.For(ctx, s.lasts)
			t.say("  heal: %s", s.name)
			if err = heal(ctx); errors.Is(err, errPrevented) {
				mu.Lock()
				defer mu.Unlock()
				late = append(late, heal)
				return nil
			}
			return err
		})
	}
	err = both.Wait()
	return late, err
}

// judgeTerms checks what the singleton's program has written since the last time.
func (t *trial) judgeTerms() (count int, err error) {
	logs := map[string]string{}
	for _, m := range t.names {
		logs[m] = filepath.Join(t.logs, m)
	}
	all, faults := terms.Of(logs)
	if len(all) == 0 {
		return 0, errors.New("the singleton did not work at all")
	}
	for _, log := range slices.Collect(maps.Values(logs)) {
		_ = os.Truncate(log, 0) // a master that never had the lock has no log
	}
	faults = append(faults, terms.Overlaps(append([]terms.Term{t.last}, all...))...)
	t.last = all[len(all)-1]
	if len(faults) > 0 {
		return len(all), errors.New(strings.Join(faults, "\n"))
	}
	return len(all), nil
}
