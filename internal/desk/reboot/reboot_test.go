package reboot

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/desk/identity"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/test/must"
)

var patch = Options{Command: "apt-get -y upgrade"}

// story runs f with three masters and two workers, none of which it may harm.
func story(t *testing.T, name string, f func(t *testing.T, w *world)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(3, 2)
			if f(t, w); len(w.harm) > 0 {
				t.Errorf("harm: %q\n%s", w.harm, &w.progress)
			}
		})
	})
}

// expect runs, and wants the exit code, a part of the message or hint, and the number of each machine's reboots.
func expect(t *testing.T, w *world, o Options, code int, text, reboots string) *Result {
	t.Helper()
	r, err := w.run(t.Context(), o)
	var said strings.Builder
	exitcode.Print(&said, "hactl", err)
	if exitcode.Of(err) != code || !strings.Contains(said.String(), text) || w.reboots() != reboots {
		t.Fatalf("exit code %d, reboots %s, %q; want %d, %s, %q\n%s", exitcode.Of(err), w.reboots(), &said, code, reboots, text, &w.progress)
	}
	for name, b := range w.boxes {
		if code == exitcode.OK && !o.DryRun && len(o.Machines) == 0 && (b.mark != "" || len(w.records) > 0) {
			t.Fatalf("left behind: the mark %q on %s, the records %v", b.mark, name, w.records)
		}
	}
	return r
}

func results(r *Result) (all string) {
	for _, m := range r.Machines {
		all += fmt.Sprintf(" %s=%s", m.Name, m.Result)
	}
	return all[1:]
}

func wantResults(t *testing.T, r *Result, want string) {
	t.Helper()
	if got := results(r); got != want {
		t.Errorf("results: %s, want %s", got, want)
	}
}

func TestEveryMachineInTurn(t *testing.T) {
	story(t, "all", func(t *testing.T, w *world) {
		w.boxes["stranger"] = &box{}
		r := expect(t, w, patch, exitcode.OK, "", "11111")
		wantResults(t, r, "m1=rebooted m2=rebooted m3=rebooted w1=rebooted w2=rebooted")
		first := []string{"m1: ls", "m2: begin m1", "m1: run", "m2: begin m1", "m1: reboot", "m2: end m1", "m3: begin m2"}
		if !slices.Equal(w.calls[:len(first)], first) || !r.Changed || !slices.Equal(r.LeftOut, []string{"stranger"}) || w.mostAway != 1 {
			t.Errorf("calls %q, result %+v, %d away at a time", w.calls, r, w.mostAway)
		}
		must.Contain(t, w.progress.String(), "m1: | claim: m1 is in maintenance\n", "w2: | 1 upgraded [2J\n", "w2: | no newline\n")
		expect(t, w, patch, exitcode.OK, "", "22222") // a finished run is forgotten
	})
	story(t, "in batches, but never masters", func(t *testing.T, w *world) {
		expect(t, w, Options{Batch: 5}, exitcode.OK, "", "11111")
		if !strings.Contains(w.progress.String(), "m1, m2, m3, w1+w2\n") || w.mostAway != 2 || w.boxes["w1"].runs != 0 {
			t.Errorf("%d away at a time\n%s", w.mostAway, &w.progress)
		}
	})
	story(t, "by name", func(t *testing.T, w *world) {
		wantResults(t, expect(t, w, Options{Machines: []string{"w2", "m3", "w2"}}, exitcode.OK, "", "00101"), "m3=rebooted w2=rebooted")
	})
	story(t, "the only master, whose etcd starts late", func(t *testing.T, w *world) {
		w.cluster.Masters, w.cluster.Workers, w.boxes = w.cluster.Masters[:1], nil, map[string]*box{"m1": w.boxes["m1"]}
		late := 3
		w.around = func(_ context.Context, _, what string, _ remote.Command, do func() error) error {
			if what == "end m1" && late > 0 {
				late--
				return &remote.ExitError{Code: exitcode.Unreachable}
			}
			return do()
		}
		expect(t, w, Options{Force: true}, exitcode.OK, "", "1")
	})
}

func TestNothingIsChanged(t *testing.T) {
	refuse := func(_ context.Context, host, _ string, _ remote.Command, do func() error) error {
		if host == "w2" {
			return exitcode.Errorf(exitcode.Refused, "%w: its host key has changed", remote.ErrLogin)
		}
		return do()
	}
	for name, c := range map[string]struct {
		prepare func(*world, *Options)
		code    int
		text    string
	}{
		"a dry run":        {func(_ *world, o *Options) { o.DryRun, o.Again = true, true }, exitcode.OK, ""},
		"declined":         {func(_ *world, o *Options) { o.Confirm = func(string) (bool, error) { return false, nil } }, exitcode.OK, ""},
		"an unknown name":  {func(_ *world, o *Options) { o.Machines = []string{"w1", "w9"} }, exitcode.Usage, `no master or worker "w9"`},
		"another cluster":  {func(w *world, _ *Options) { w.name = "test" }, exitcode.Refused, `masters of cluster "test"`},
		"not joined yet":   {func(w *world, _ *Options) { delete(w.boxes, "w2") }, exitcode.Refused, "try: hactl apply"},
		"a master is down": {func(w *world, _ *Options) { w.boxes["m3"].dead = true }, exitcode.Unreachable, "nothing was changed: m3: unreachable"},
		"a login fails":    {func(w *world, _ *Options) { w.around = refuse }, exitcode.Refused, "nothing was changed: w2: cannot log in"},
		"all masters are down": {func(w *world, _ *Options) {
			w.boxes["m1"].dead, w.boxes["m2"].dead, w.boxes["m3"].dead = true, true, true
		}, exitcode.Unreachable, "m3: unreachable"},
		"somebody's maintenance": {func(w *world, _ *Options) { w.records["w2"] = "new disk" }, exitcode.Refused, "new disk"},
	} {
		story(t, name, func(t *testing.T, w *world) {
			o := patch
			c.prepare(w, &o)
			_, err := w.run(t.Context(), o)
			var said strings.Builder
			if exitcode.Print(&said, "hactl", err); exitcode.Of(err) != c.code || !strings.Contains(said.String(), c.text) {
				t.Errorf("exit code %d, %q; want %d, %q", exitcode.Of(err), &said, c.code, c.text)
			}
			if slices.ContainsFunc(w.calls, func(call string) bool { return !strings.HasSuffix(call, ": ls") }) {
				t.Errorf("calls: %q", w.calls)
			}
		})
	}
}

func TestItStopsAtTheFirstThatFails(t *testing.T) {
	story(t, "it stays down", func(t *testing.T, w *world) {
		w.boxes["m2"].staysDown = true
		r := expect(t, w, patch, exitcode.TimedOut, "stopped at m2: it has not come back within 10m0s: unreachable", "11000")
		wantResults(t, r, "m1=rebooted m2=failed m3=pending w1=pending w2=pending")
		expect(t, w, patch, exitcode.TimedOut, "to give up: hactl maintenance end m2", "11000")
		w.boxes["m2"].dead = false
		wantResults(t, expect(t, w, patch, exitcode.OK, "", "11111"), "m2=rebooted m1=skipped m3=rebooted w1=rebooted w2=rebooted")
	})
	story(t, "a worker stays down", func(t *testing.T, w *world) {
		w.boxes["w1"].staysDown = true
		expect(t, w, patch, exitcode.TimedOut, "stopped at w1", "11110")
		expect(t, w, Options{Command: patch.Command, Batch: 2}, exitcode.TimedOut, "stopped at w1", "11110")
	})
	story(t, "it is not healthy", func(t *testing.T, w *world) {
		w.boxes["m1"].sick = true
		expect(t, w, patch, exitcode.TimedOut, "hactl maintenance end, on m2: still waiting: the API server of m1", "10000")
		if strings.Contains(w.progress.String(), `{"error"`) {
			t.Errorf("JSON in the progress:\n%s", &w.progress)
		}
	})
	story(t, "it ignores the reboot", func(t *testing.T, w *world) {
		w.around = func(_ context.Context, _, what string, _ remote.Command, do func() error) error {
			if what == "reboot" {
				return nil
			}
			return do()
		}
		expect(t, w, patch, exitcode.TimedOut, "the same boot ID", "00000")
	})
	story(t, "the command fails", func(t *testing.T, w *world) {
		w.boxes["m2"].commandFails = true
		expect(t, w, patch, exitcode.Failed, "stopped at m2: the command of --run: exit code 100", "10000")
		w.boxes["m2"].commandFails = false
		expect(t, w, Options{Command: "a corrected one"}, exitcode.OK, "", "21111") // m1 has not had it
	})
	story(t, "a worker that is down from the start holds up nobody", func(t *testing.T, w *world) {
		w.boxes["w1"].dead = true
		expect(t, w, patch, exitcode.Unreachable, "w1 was not rebooted", "11101")
		w.boxes["w1"].dead = false
		expect(t, w, patch, exitcode.OK, "", "11111")
	})
}

func TestAFileWithDiscovery(t *testing.T) {
	story(t, "is refused", func(t *testing.T, w *world) {
		w.cluster.Masters = nil
		expect(t, w, patch, exitcode.Usage, "lists no masters", "00")
	})
}

func TestStartingOver(t *testing.T) {
	stopAtM3 := func(t *testing.T, w *world) {
		w.boxes["m3"].commandFails = true
		expect(t, w, patch, exitcode.Failed, "stopped at m3", "11000")
		w.boxes["m3"].commandFails = false
	}
	story(t, "after a day", func(t *testing.T, w *world) {
		stopAtM3(t, w)
		time.Sleep(markLasts)
		expect(t, w, patch, exitcode.OK, "", "22111")
	})
	story(t, "again, which fails, and is continued", func(t *testing.T, w *world) {
		stopAtM3(t, w)
		w.boxes["m1"].commandFails = true
		expect(t, w, Options{Command: patch.Command, Again: true}, exitcode.Failed, "stopped at m1", "11100")
		w.boxes["m1"].commandFails = false
		expect(t, w, patch, exitcode.OK, "", "22111")
	})
}

// failing counts the remote commands, and makes two of them fail, before or after their effect: at kill the
// run is killed, and at lose the connection is lost.
func failing(w *world, kill, lose int, after bool, cancel func()) (count *atomic.Int64) {
	count = new(atomic.Int64)
	w.around = func(_ context.Context, _, what string, _ remote.Command, do func() error) error {
		if what == "look" || what == "unmark" { // side by side, so in no order
			return do()
		}
		n := int(count.Add(1))
		if n != kill && n != lose {
			return do()
		}
		if after {
			_ = do()
		}
		if n == lose {
			return errLost
		}
		cancel()
		return context.Canceled
	}
	return count
}

// Wherever a run is killed, and wherever it or the next one loses a connection, each machine is rebooted once.
func TestKilledAtEachStepWithASecondFailure(t *testing.T) {
	const calls = 1 + 5*5
	for _, after := range []bool{false, true} {
		story(t, fmt.Sprint("after the effect: ", after), func(t *testing.T, _ *world) {
			for kill := 1; kill <= calls; kill++ {
				for lose := max(0, kill-5); lose <= kill+6; lose++ {
					w := newWorld(3, 2)
					ctx, cancel := context.WithCancel(t.Context())
					count := failing(w, kill, lose, after, cancel)
					_, err := w.run(ctx, patch)
					for range 2 {
						if err != nil {
							_, err = w.run(t.Context(), patch)
						}
					}
					if cancel(); err != nil || w.reboots() != "11111" || len(w.records)+len(w.harm) > 0 || count.Load() < calls {
						t.Fatalf("killed at %d, lost at %d: %v; reboots %s, records %v, harm %q\n%s",
							kill, lose, err, w.reboots(), w.records, w.harm, &w.progress)
					}
				}
			}
		})
	}
}

func TestALongCommandKeepsItsMaintenance(t *testing.T) {
	story(t, "while the master that is asked first hangs", func(t *testing.T, w *world) {
		var renewals atomic.Int64
		w.around = func(ctx context.Context, host, what string, c remote.Command, do func() error) error {
			switch {
			case what == "run":
				time.Sleep(time.Hour)
			case what == "renew w1" && host == "m1":
				<-ctx.Done()
				return context.Cause(ctx)
			case what == "renew w1" && c.Urgent:
				renewals.Add(1)
			}
			return do()
		}
		expect(t, w, Options{Machines: []string{"w1"}, Command: patch.Command}, exitcode.OK, "", "00010")
		if renewals.Load() < 30 {
			t.Errorf("%d renewals in an hour", renewals.Load())
		}
	})
}

func TestTheMasterThatIsAskedIsLost(t *testing.T) {
	story(t, "it hangs, and the next one loses etcd", func(t *testing.T, w *world) {
		w.around = func(ctx context.Context, host, what string, _ remote.Command, do func() error) error {
			switch {
			case what == "begin w1" && host == "m1":
				<-ctx.Done()
				return context.Cause(ctx)
			case what == "begin w1" && host == "m2":
				return &remote.ExitError{Code: exitcode.Unreachable}
			}
			return do()
		}
		expect(t, w, Options{Machines: []string{"w1"}}, exitcode.OK, "", "00010")
	})
	story(t, "for good, while another one boots", func(t *testing.T, w *world) {
		w.around = func(_ context.Context, _, what string, _ remote.Command, do func() error) error {
			if what == "reboot" {
				defer func() { w.boxes["m2"].dead = true }()
			}
			return do()
		}
		expect(t, w, Options{Machines: []string{"m1", "m3"}}, exitcode.Refused, "m3 may not go down: m2 is away\ntry: hactl status", "10000")
		if len(w.records) > 0 {
			t.Errorf("in maintenance: %v", w.records)
		}
	})
}

// Two administrators type the same, at any distance.
func TestTwoRunsAtOnce(t *testing.T) {
	story(t, "no harm", func(t *testing.T, _ *world) {
		for later := time.Duration(0); later < 2*time.Minute; later += 3500 * time.Millisecond {
			w := newWorld(3, 2)
			w.around = func(_ context.Context, _, _ string, _ remote.Command, do func() error) error {
				time.Sleep(time.Second)
				return do()
			}
			var both sync.WaitGroup
			errs := make([]error, 2)
			for i := range errs {
				both.Go(func() {
					time.Sleep(time.Duration(i) * later)
					_, errs[i] = w.run(t.Context(), Options{Progress: io.Discard})
				})
			}
			if both.Wait(); len(w.harm) > 0 || errs[0] != nil && errs[1] != nil {
				t.Fatalf("%v later: harm %q, %v", later, w.harm, errors.Join(errs...))
			}
		}
	})
}

// Each mutant answers in the cluster's place, as if the run had not asked.
func TestRulesAndTheirMutants(t *testing.T) {
	type around = func(host, what string, c remote.Command, do func() error) error
	for name, c := range map[string]struct {
		prepare func(*world)
		mutant  func(*world) around
	}{
		"the permission outlasts the command": {
			func(*world) {},
			func(w *world) around {
				return func(_, what string, _ remote.Command, do func() error) error {
					if what == "begin m1" && w.boxes["m1"].runs > 0 {
						return nil
					}
					return do()
				}
			},
		},
		"a machine that responds is back": {
			func(w *world) { w.cluster.Masters, w.boxes["m3"].master = w.cluster.Masters[:2], false },
			func(w *world) around {
				return func(host, what string, c remote.Command, do func() error) error {
					if b := w.boxes[host]; what == "look" && b.mark != "" {
						io.WriteString(c.Stdout, recordsOf(b.is, b.master)+"another boot\n")
					}
					return do()
				}
			},
		},
		"every host is the one that the file means": {
			func(w *world) { w.boxes["m1"].is.Name = "w1" },
			func(*world) around {
				return func(host, what string, c remote.Command, do func() error) error {
					if what == "look" && host == "m1" {
						_, err := io.WriteString(c.Stdout, recordsOf(identity.Record{Name: "m1", Cluster: "prod", CA: ourCA}, true)+"boot0\n")
						return err
					}
					return do()
				}
			},
		},
		"every maintenance is ours": {
			func(w *world) { w.records["w1"] = "new disk" },
			func(w *world) around {
				return func(_, what string, _ remote.Command, do func() error) error {
					if what == "ls" {
						w.records["w1"] = ownReason
						defer func() { w.records["w1"] = "new disk" }()
					}
					return do()
				}
			},
		},
	} {
		for _, mutated := range []bool{false, true} {
			story(t, fmt.Sprint(name, ": ", mutated), func(t *testing.T, _ *world) {
				w := newWorld(3, 2)
				c.prepare(w)
				w.around = func(_ context.Context, host, what string, cmd remote.Command, do func() error) error {
					if what == "run" { // meanwhile, a master fails
						w.boxes["m3"].dead = true
					}
					if mutated {
						return c.mutant(w)(host, what, cmd, do)
					}
					return do()
				}
				if _, err := w.run(t.Context(), patch); mutated != (len(w.harm) > 0) {
					t.Errorf("harm %q, %v\n%s", w.harm, err, &w.progress)
				}
			})
		}
	}
}

// Its node is still listed, as if a finalizer kept it. The mutant is a cluster that does not tell of the revocation.
func TestRebootDoesNotLogInToARevokedWorker(t *testing.T) {
	for _, revoked := range []string{"w2", "w20"} {
		story(t, revoked, func(t *testing.T, w *world) {
			var loggedIn atomic.Bool
			w.revoked, w.around = []string{revoked}, func(_ context.Context, host, _ string, _ remote.Command, do func() error) error {
				loggedIn.CompareAndSwap(false, host == "w2")
				return do()
			}
			if revoked == "w2" {
				expect(t, w, Options{}, exitcode.Refused, "w2: its node was revoked", "00000")
				expect(t, w, Options{Machines: []string{"w1"}}, exitcode.OK, "", "00010")
			} else {
				expect(t, w, Options{}, exitcode.OK, "", "11111")
			}
			if loggedIn.Load() == (revoked == "w2") {
				t.Errorf("logged in to w2: %v", loggedIn.Load())
			}
		})
	}
}
