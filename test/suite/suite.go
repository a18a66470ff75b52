package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"
)

// suite is one run.
type suite struct {
	module, tag string
	record      record
	out         io.Writer
	failed      map[test]time.Duration
}

// run runs the tests that have not passed, and prints the table, also if it is interrupted.
func (s *suite) run(ctx context.Context, tests []test) error {
	s.failed = map[test]time.Duration{}
	var err error
	for ctx.Err() == nil && err == nil {
		// After a panic, the tests that were not reached are still open.
		open := slices.DeleteFunc(slices.Clone(tests), s.ended)
		if len(open) == 0 {
			break
		}
		pkg := open[0].pkg
		err = s.runPackage(ctx, slices.DeleteFunc(open, func(t test) bool { return t.pkg != pkg }))
	}
	return errors.Join(err, s.table(tests))
}

func (s *suite) ended(t test) bool {
	_, passed := s.record.passed(t)
	_, failed := s.failed[t]
	return passed || failed
}

// runPackage runs tests of one package in one process, one at a time, so that they can share a cluster. At least
// one of them ends, unless ctx does.
func (s *suite) runPackage(ctx context.Context, tests []test) error {
	var names []string
	for _, t := range tests {
		names = append(names, t.name)
	}
	cmd := exec.CommandContext(ctx, "go", "test", "-json", "-vet=off", "-count=1", "-parallel=1", "-timeout=4h", "-tags", s.tag, "-run", "^("+strings.Join(names, "|")+")$", tests[0].pkg)
	cmd.Dir, cmd.Stderr, cmd.SysProcAttr = s.module, os.Stderr, &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) } // go does not pass it on
	events, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	failures := len(s.failed)
	unfinished, rest, err := s.follow(ctx, events)
	if err != nil {
		_ = cmd.Cancel()
	}
	exit := cmd.Wait()
	switch {
	case err != nil || ctx.Err() != nil:
		return err
	case len(s.failed) > failures:
		return nil
	case len(unfinished) > 0: // the process ended in the middle of them
		tests = unfinished
	case exit == nil:
		tests = slices.DeleteFunc(tests, s.ended) // any that are left were not run
	}
	// Otherwise the package failed as a whole: it does not compile, or its TestMain found a leak.
	for _, t := range tests {
		s.fail(t, 0)
	}
	if len(tests) > 0 {
		fmt.Fprint(s.out, rest)
	}
	return s.record.forget(tests)
}

// event is a line of go test -json.
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64
}

// follow records each test as soon as it ends. It returns those that were running at the end, and
// the output that belongs to no test.
func (s *suite) follow(ctx context.Context, events io.Reader) (unfinished []test, rest string, err error) {
	logs, running, skipped := map[test]*os.File{}, map[test]bool{}, map[test]bool{}
	defer func() {
		for _, log := range logs {
			log.Close()
		}
	}()
	for lines := json.NewDecoder(events); ; {
		var e event
		if err := lines.Decode(&e); errors.Is(err, io.EOF) {
			return slices.Collect(maps.Keys(running)), rest, nil
		} else if err != nil {
			return nil, rest, fmt.Errorf("read go test's events: %w", err)
		}
		name, _, sub := strings.Cut(e.Test, "/")
		t := test{e.Package, name}
		if name == "" {
			rest += e.Output
			continue
		}
		if logs[t] == nil {
			if logs[t], err = s.record.log(t); err != nil {
				return nil, rest, err
			}
		}
		fmt.Fprint(logs[t], e.Output)
		skipped[t] = skipped[t] || e.Action == "skip"
		if sub {
			continue
		}
		switch took := time.Duration(e.Elapsed * float64(time.Second)).Round(time.Second); e.Action {
		case "run", "cont":
			running[t] = true
		case "pause":
			delete(running, t)
		case "pass", "fail", "skip":
			delete(running, t)
			if e.Action == "pass" && !skipped[t] {
				fmt.Fprintf(s.out, "passed  %s (%v)\n", t.name, took)
				err = s.record.pass(t, took)
			} else if ctx.Err() == nil {
				s.fail(t, took)
				err = s.record.ran(t, took)
			}
			if err != nil {
				return nil, rest, err
			}
		}
	}
}

func (s *suite) fail(t test, took time.Duration) {
	s.failed[t] = took
	fmt.Fprintf(s.out, "FAILED  %s (%v)\n", t.name, took)
}

// listDue prints the tests that have not passed, each with the time that it took last.
func (s *suite) listDue(tests []test) error {
	due := slices.DeleteFunc(slices.Clone(tests), s.ended)
	var timed int
	var total time.Duration
	w := tabwriter.NewWriter(s.out, 0, 0, 2, ' ', 0)
	for _, t := range due {
		last := "no time yet"
		if took, ok := readDuration(s.record.lastFile(t)); ok {
			last, timed, total = "last took "+took.String(), timed+1, total+took
		}
		fmt.Fprintf(w, "due\t%s\t%s\t%s\n", t.dir(), t.name, last)
	}
	fmt.Fprintf(w, "%d of %d tests are due; %d of them have run before, in %v together\n", len(due), len(tests), timed, total)
	return w.Flush()
}

// table prints a row for each test, and returns an error unless all have passed.
func (s *suite) table(tests []test) error {
	var passed int
	var sum time.Duration
	w := tabwriter.NewWriter(s.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "\nPACKAGE\tTEST\tTIME\tRESULT")
	for _, t := range tests {
		took, ok := s.record.passed(t)
		result := "not run"
		if failedAfter, failed := s.failed[t]; failed {
			took, result = failedAfter, "FAILED: "+s.record.file(t, ".log")
		} else if ok {
			passed, result = passed+1, "passed"
		}
		sum += took
		fmt.Fprintf(w, "%s\t%s\t%v\t%s\n", t.dir(), t.name, took, result)
	}
	if err := w.Flush(); err != nil {
		return err
	}
	fmt.Fprintf(s.out, "\n%d passed, %d failed, %d not run; their times add up to %v\n", passed, len(s.failed), len(tests)-passed-len(s.failed), sum)
	if passed < len(tests) {
		return errors.New("not all tests have passed; the same command goes on with the others")
	}
	return nil
}
