package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// mutant is hactl with one mistake in its source, and faults in which that matters. It shows that clients and
// judges can find a mistake in a real cluster.
type mutant struct {
	file         string // from the root of the repository
	right, wrong string
	pair         pair
}

var mutants = map[string]mutant{
	// An acknowledged write is not lost.
	"no-sync": {
		"internal/etcdcluster/embed.go", "e.UnsafeNoFsync = c.NoFsync", "e.UnsafeNoFsync = true",
		alone("take everybody's power", all),
	},
	"lost-write-succeeds": {
		"internal/etcdcluster/additions/repeat/repeat.go", "a, lost := w.awaitOutcome(ctx)",
		"a, lost := w.awaitOutcome(ctx)\nif lost && w.kind == kindCreate {\nreturn &pb.TxnResponse{Header: &pb.ResponseHeader{Revision: 1}, Succeeded: true}, nil\n}",
		alone("freeze-etcd-leader", leader),
	},
	// All answers fit into one order, and a watch misses nothing.
	"member-reads-alone": {
		"internal/etcdcluster/additions/repeat/repeat.go", "if r := i.repeater.Load(); r != nil && isWrite(info.FullMethod) {",
		"if r, is := req.(*pb.RangeRequest); is { r.Serializable = true }\nif r := i.repeater.Load(); r != nil && isWrite(info.FullMethod) {",
		pair{
			{fault: fault{name: "cut its member from the others", harm: cutPeers}, on: follower, lasts: 8 * time.Second},
			{fault: idle},
		},
	},
	"watch-forgets-its-place": {
		"internal/etcdcluster/additions/relay/relay.go", "r, ok := req.(*etcdserverpb.RangeRequest)",
		"if w, is := req.(*etcdserverpb.WatchRequest); is && w.GetCreateRequest() != nil { time.Sleep(time.Second); w.GetCreateRequest().StartRevision = 0 }\n" +
			"r, ok := req.(*etcdserverpb.RangeRequest)",
		alone("stop-etcd-follower", follower),
	},
	// A write is applied at most once.
	"stand-in-repeats": {
		"internal/etcdcluster/additions/relay/relay.go", "case err != nil:\n\t\t\treturn AfterSending(err)",
		"case err != nil:\nreturn status.Error(codes.Canceled, err.Error())",
		alone("kill the member that stands in", follower),
	},
	"detour-repeats": {
		"internal/etcdcluster/additions/relay/relay.go", "return nil, AfterSending(err)", "return nil, status.Error(codes.Canceled, err.Error())",
		alone("kill the helper of a detour", follower),
	},
}

// idle is no fault at all.
var idle = fault{name: "nothing", harm: func(context.Context, *cluster, []string) (func(context.Context) error, error) { return nothing, nil }}

// alone returns the fault of this name, without a second one.
func alone(name string, on seat) pair {
	f := faults[slices.IndexFunc(faults, func(f fault) bool { return f.name == name })]
	return pair{{fault: f, on: on, lasts: 5 * time.Second}, {fault: idle}}
}

// mutantTries is how often a mutant suffers its faults at most: not each time is a write under way.
const mutantTries = 5

// contradiction matches what the judge says of a wrong history, and not of one that it cannot judge.
var contradiction = regexp.MustCompile(`no order of \d+ calls is consistent|was written at revision|was told of at|and has not told of|was applied twice|and is lost or|, and next \d+ items`)

// tryMutant returns an error unless a judge finds that the mutant breaks a rule.
func tryMutant(ctx context.Context, programs, name string) error {
	m, known := mutants[name]
	if !known {
		return fmt.Errorf("there is no mutant %q; -mutant list prints their names", name)
	}
	t, err := newTrial(programs, 3, 0)
	if err != nil {
		return err
	}
	t.Bin = filepath.Join(t.dir, "bin")
	if err := m.build(ctx, programs, t.Bin); err != nil {
		return errors.Join(err, os.RemoveAll(t.dir))
	}
	failed := t.up(ctx)
	for n := uint64(1); failed == nil && n <= mutantTries; n++ {
		failed = t.suffer(ctx, n, m.pair)
	}
	caught := errors.Is(failed, errBroken) && contradiction.MatchString(failed.Error())
	if err := t.end(context.WithoutCancel(ctx)); err != nil || !caught {
		return errors.Join(fmt.Errorf("the mutant %s was not caught; logs and disks: %s", name, t.dir), failed, err)
	}
	fmt.Printf("verdict: the mutant %s is caught: %.300s\n", name, failed.Error())
	return os.RemoveAll(t.dir)
}

// source returns the mutant's version of its file, in the repository at root.
func (m mutant) source(root string) (string, error) {
	text, err := os.ReadFile(filepath.Join(root, m.file))
	if err != nil {
		return "", err
	}
	if n := strings.Count(string(text), m.right); n != 1 {
		return "", fmt.Errorf("%s has %q %d times, want once", m.file, m.right, n)
	}
	return strings.Replace(string(text), m.right, m.wrong, 1), nil
}

// build makes a folder like programs, with the mutant as its hactl. The working directory is the repository,
// which is not changed.
func (m mutant) build(ctx context.Context, programs, to string) error {
	source, err := m.source(".")
	if err != nil {
		return err
	}
	wrong, overlay := filepath.Join(to, "wrong.go"), filepath.Join(to, "overlay.json")
	replace, err := json.Marshal(map[string]any{"Replace": map[string]string{m.file: wrong}})
	if err != nil {
		return err
	}
	if err := errors.Join(
		os.Mkdir(to, 0o755), os.WriteFile(wrong, []byte(source), 0o644), os.WriteFile(overlay, replace, 0o644),
		os.Symlink(filepath.Join(programs, "podmaster"), filepath.Join(to, "podmaster")),
		os.Symlink(filepath.Join(programs, "kube"), filepath.Join(to, "kube")),
	); err != nil {
		return err
	}
	if out, err := exec.CommandContext(ctx, "go", "build", "-ldflags", "-s -w", "-overlay", overlay, "-o", to, "./cmd/hactl").CombinedOutput(); err != nil {
		return fmt.Errorf("build the mutant: %w\n%s", err, out)
	}
	return nil
}
