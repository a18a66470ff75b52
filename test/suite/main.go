// Command suite runs the long tests of a build tag, and remembers which of them have passed for the
// binaries and their own code as these are. It lists the others, runs them, and ends with a table, and
// with exit code 0 if all have passed.
//
//	go run ./test/suite -tag lab ./test/...
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
)

type options struct {
	tag, base, only  string
	again, list, key bool
}

func main() {
	var o options
	flag.StringVar(&o.tag, "tag", "lab", "run the tests that exist only with this build `TAG`")
	flag.StringVar(&o.base, "beyond", "", "leave out the tests that need only this build `TAG`")
	flag.StringVar(&o.only, "run", "", "only the tests whose names match `REGEXP`")
	flag.BoolVar(&o.again, "again", false, "also run those that have passed")
	flag.BoolVar(&o.list, "list", false, "only list the tests that are due")
	flag.BoolVar(&o.key, "key", false, "only print a key that changes with the binaries and with the packages' tests")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, o, flag.Args())
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "suite:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options, patterns []string) error {
	tree, err := readTree(ctx, ".", o.tag)
	if err != nil {
		return err
	}
	if o.key {
		key, err := tree.key(ctx, patterns)
		fmt.Println(key)
		return err
	}
	wanted, err := regexp.Compile(o.only)
	if err != nil {
		return fmt.Errorf("-run: %w", err)
	}
	tests, err := find(ctx, ".", o.tag, o.base, patterns)
	if err != nil {
		return err
	}
	tests = slices.DeleteFunc(tests, func(t test) bool { return !wanted.MatchString(t.name) })
	if len(tests) == 0 {
		return fmt.Errorf("no test with the tag %s in %s matches %q", o.tag, strings.Join(patterns, " "), o.only)
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return err
	}
	keys, err := tree.keys(ctx, tests)
	if err != nil {
		return err
	}
	s := &suite{module: ".", tag: o.tag, record: record{filepath.Join(cache, "hactl", "suite", o.tag), keys}, out: os.Stdout}
	if o.again && !o.list {
		if err := s.record.forget(tests); err != nil {
			return err
		}
	}
	if err := s.listDue(tests); err != nil || o.list {
		return err
	}
	return s.run(ctx, tests)
}

// output returns a command's stdout, or an error with its stderr.
func output(cmd *exec.Cmd) (string, error) {
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%s: %w: %s", cmd, err, exit.Stderr)
	}
	return string(out), err
}
