// Command suite runs the long tests of a build tag, and remembers which of them have passed for the
// source as it is. Started again, it runs only the others. It ends with a table, and with exit code 0
// if all have passed.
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

func main() {
	tag := flag.String("tag", "lab", "run the tests that exist only with this build `TAG`")
	only := flag.String("run", "", "only the tests whose names match `REGEXP`")
	again := flag.Bool("again", false, "also run those that have passed")
	onlySource := flag.Bool("source", false, "only print the name of the source as it is")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	source, err := sourceID(ctx, ".")
	if err == nil && *onlySource {
		fmt.Println(source)
	} else if err == nil {
		err = run(ctx, source, *tag, *only, *again, flag.Args())
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "suite:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, source, tag, only string, again bool, patterns []string) error {
	wanted, err := regexp.Compile(only)
	if err != nil {
		return fmt.Errorf("-run: %w", err)
	}
	tests, err := find(ctx, ".", tag, patterns)
	if err != nil {
		return err
	}
	tests = slices.DeleteFunc(tests, func(t test) bool { return !wanted.MatchString(t.name) })
	if len(tests) == 0 {
		return fmt.Errorf("no test with the tag %s in %s matches %q", tag, strings.Join(patterns, " "), only)
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return err
	}
	s := &suite{module: ".", tag: tag, record: record(filepath.Join(cache, "hactl", "suite", tag, source)), out: os.Stdout}
	if again {
		if err := s.record.forget(tests); err != nil {
			return err
		}
	}
	return s.run(ctx, tests)
}

// sourceID names the working tree's contents: those of a commit, with any changes to them.
func sourceID(ctx context.Context, dir string) (string, error) {
	scratch, err := os.MkdirTemp("", "hactl-suite-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(scratch)
	cmd := exec.CommandContext(ctx, "sh", "-c", "git add --all && git write-tree")
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "GIT_INDEX_FILE="+filepath.Join(scratch, "index"))
	id, err := output(cmd)
	return strings.TrimSpace(id), err
}

// output returns a command's stdout, or an error with its stderr.
func output(cmd *exec.Cmd) (string, error) {
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%s: %w: %s", cmd, err, exit.Stderr)
	}
	return string(out), err
}
