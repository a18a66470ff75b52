package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/lease/etcdlock"
	"github.com/hactl/hactl/internal/lease/history"
	"github.com/hactl/hactl/internal/units/systemd"
)

// cleanup is what the supervisor needs to release the lock after podmaster's death, so that the others
// need not wait for the lease to expire.
type cleanup struct {
	Endpoints []string          `json:"endpoints"`
	TLS       etcdlock.TLSFiles `json:"tls"`
	Key       string            `json:"key"`
	Token     int64             `json:"token"`
	Receipt   string            `json:"deed"` // see etcdlock.Lock.Receipt
	Claim     lease.Claim       `json:"claim"`
	Unit      bool              `json:"unit"` // the work is a systemd unit, which must have ended before the release
	// Target is that unit. It is named here because the drop-in that binds it to ours can be
	// deleted by anybody.
	Target  *systemd.Target `json:"target,omitempty"`
	History string          `json:"history,omitempty"`
	// Run is systemd's invocation ID of our unit.
	Run string `json:"run,omitempty"`
}

// cleanup returns the cleanup record as the supervisor gets it at the start of the work, and also writes it to
// cleanupFile. unit is nil if the work is not a unit.
func (o *options) cleanup(token int64, unit *systemd.Target) json.RawMessage {
	b, err := json.Marshal(cleanup{
		Endpoints: o.endpoints, TLS: o.tls, Key: o.key, Token: token, Receipt: o.lock.Receipt(token),
		Claim: lease.Claim{Holder: o.whoami, Address: o.lease.Address, Priority: o.lease.Priority, TTL: o.lease.TTL},
		Unit:  unit != nil, Target: unit, History: o.history, Run: os.Getenv("INVOCATION_ID"),
	})
	if err != nil {
		return nil // only strings and numbers: cannot fail
	}
	if file := cleanupFile(); file != "" {
		if err := atomicfile.Write(file, b, 0o600); err != nil {
			o.log.Debug("cannot write the cleanup record for the unit's ExecStopPost=", "err", err)
		}
	}
	if o.tls.KeyFile == etcdlock.KeyOnStdin {
		return nil // the supervisor has no key, since the command could look into it
	}
	return b
}

// cleanupFile returns the path of the cleanup record for the ExecStopPost= of our unit: only that can
// release the lock if systemd has killed podmaster and the supervisor together. It is empty if we do
// not run in a unit.
func cleanupFile() string { return runFile("will") }

// runFile returns the path of a file that outlasts this process but not the boot; empty if we do not
// run in a unit.
func runFile(kind string) string {
	unit := ownUnit()
	if unit == "" || os.Getenv("INVOCATION_ID") == "" {
		return ""
	}
	dir, _, _ := strings.Cut(os.Getenv("RUNTIME_DIRECTORY"), ":")
	return filepath.Join(cmp.Or(dir, "/run/podmaster"), kind+"-"+unit+".json")
}

// forgetCleanup deletes the cleanup record. podmaster calls it when it ends normally.
func forgetCleanup() {
	if file := cleanupFile(); file != "" {
		_ = os.Remove(file)
	}
}

// ownGroup returns the control group of the service in which this process runs, or "".
func ownGroup() string {
	data, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return ""
	}
	var unified, named string
	for line := range strings.Lines(string(data)) {
		switch f := strings.SplitN(strings.TrimSpace(line), ":", 3); {
		case len(f) < 3:
		case f[1] == "":
			unified = f[2]
		case f[1] == "name=systemd":
			named = f[2]
		}
	}
	for _, group := range []string{unified, named} {
		group = strings.TrimSuffix(group, "/.control") // where ExecStopPost= may run
		if strings.HasSuffix(group, ".service") {
			return group
		}
	}
	return ""
}

// ownUnit returns the service in which this process runs, or "".
func ownUnit() string {
	if group := ownGroup(); group != "" {
		return filepath.Base(group)
	}
	return ""
}

// end ends the unit that the cleanup record names, whether or not it is still bound to ours.
func (w cleanup) end(ctx context.Context) error {
	switch {
	case !w.Unit:
		return nil
	case w.Target == nil:
		return errors.New("the cleanup record does not name its unit")
	default:
		return systemd.End(ctx, *w.Target, 0)
	}
}

// stopped is what podmaster does as the ExecStopPost= of its own unit. It ends the units that
// are bound to ours, at once if their own stop hangs. If podmaster was killed and left a cleanup record,
// it also kills the other processes in our unit, ends the unit that podmaster ran, and releases
// the lock.
func stopped(ctx context.Context) error {
	group := ownGroup()
	raw, err := os.ReadFile(cleanupFile())
	var w cleanup
	if err == nil {
		err = json.Unmarshal(raw, &w)
	}
	left := err == nil && w.Run == os.Getenv("INVOCATION_ID")
	var alone error
	if left { // this comes first, because the command may still be working
		alone = systemd.EndOthers(ctx, group)
	} else { // podmaster ended normally
		w = cleanup{}
	}
	ended := errors.Join(w.end(ctx), systemd.EndBound(ctx))
	if unitMayRun := w.Unit && ended != nil; unitMayRun || !left {
		return ended
	}
	if alone != nil {
		return alone
	}
	// After a TTL the lease has expired on its own, and systemd starts podmaster again only after
	// this.
	ctx, cancel := context.WithTimeout(ctx, w.Claim.TTL)
	defer cancel()
	if err := releaseCleanup(ctx, raw); err != nil {
		return err
	}
	forgetCleanup()
	return nil
}

// releaseOrphan releases the lock. The supervisor calls it after podmaster's death, once the work is
// dead.
func releaseOrphan(ctx context.Context, raw json.RawMessage) {
	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	if err := releaseCleanup(ctx, raw); err != nil {
		log.Warn("podmaster died; the lock is left to expire", "err", err)
		return
	}
	log.Warn("podmaster died; its command was killed and the lock released", "pid", strconv.Itoa(os.Getpid()))
}

func releaseCleanup(ctx context.Context, raw json.RawMessage) error {
	var w cleanup
	if err := json.Unmarshal(raw, &w); err != nil {
		return err
	}
	client, err := dial(w.TLS, etcdlock.Config{Endpoints: w.Endpoints})
	if err != nil {
		return err
	}
	defer client.Close()
	lock, err := client.Lock(w.Key)
	if err != nil {
		return err
	}
	held, err := lock.Resume(w.Token, w.Receipt, w.Claim)
	if err != nil {
		return err
	}
	if w.History != "" {
		if out, err := history.Open(w.History); err == nil { // without the history the lock is released all the same
			defer out.Close()
			held = history.New(history.Config{Who: w.Claim.Holder, Out: out}).Held(held)
		}
	}
	return held.Release(ctx, lease.Release{Reason: "podmaster died"})
}
