package keys

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/agent/supervise"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/restart"
	"github.com/hactl/hactl/internal/pki/rotation"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/event"
)

const sourceRotation = "rotation"

// metricsTime is how long an API server may take to return its metrics, which have several
// megabytes.
const metricsTime = 10 * time.Second

// Rotations brings this master to each stage of a rotation of shared keys.
type Rotations struct {
	part.Env
	Certificates *Certificates
	Safety       *restart.Probes             // decides whether the cluster can do without a unit
	Publish      func(context.Context) error // publishes the CA for nodes
}

// Parts returns a part for each thing that can be rotated. One returns supervise.ErrExit if the
// agent itself has to read a new CA or key.
func (r *Rotations) Parts() []supervise.Part {
	return []supervise.Part{
		r.part(master.EncryptionRotation, r.applyEncryption),
		r.part(master.TokenRotation, r.applyTokens),
		r.part(master.EtcdCARotation, r.applyEtcdCA),
		r.part(master.FrontProxyRotation, r.applyFrontProxyCA),
		r.part(master.KubernetesRotation, r.applyKubernetesCA),
		r.part(rotation.Gossip, r.applyGossip),
		{Name: "follow-renewed-cas", Runner: supervise.Func(r.followRenewals)},
	}
}

func (r *Rotations) part(what string, apply func(context.Context, rotation.Spec) error) supervise.Part {
	return supervise.Part{Name: "rotate-" + what, Runner: &follower{Rotations: r, what: what, apply: apply}}
}

// follower follows the rotations of one key or CA.
type follower struct {
	*Rotations
	what  string
	apply func(context.Context, rotation.Spec) error
	last  atomic.Pointer[rotation.Spec]
}

// Run applies each stage until ctx ends.
func (f *follower) Run(ctx context.Context) error {
	store, err := rotation.NewStore(f.Etcd.Cluster, f.Key, f.Cluster.Name, f.what)
	if err != nil {
		return err
	}
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	store.Follow(ctx, f.Self.Name, func(ctx context.Context, o rotation.Spec) error {
		f.last.Store(&o)
		err := f.install(ctx, f.what, o)
		if err == nil {
			err = f.apply(ctx, o)
		}
		if errors.Is(err, errRestartAgent) {
			end(f.restartForKeys(ctx))
		}
		return err
	})
	return context.Cause(ctx)
}

// remindAfter is how long both keys may be valid before the user is reminded: rotating the service
// accounts' key takes a day anyway.
const remindAfter = 26 * time.Hour

// Notices reports a rotation that was last continued on this master, and seems to have been forgotten.
func (f *follower) Notices() []status.WatchNotice {
	o := f.last.Load()
	if o == nil || o.Stage == rotation.Done || o.By != f.Self.Name || time.Since(o.At) <= remindAfter+o.Pause {
		return nil
	}
	return []status.WatchNotice{{
		Name: f.what, Code: status.CodeKeyChange, Since: o.At,
		Text: fmt.Sprintf("the rotation of a key or CA (%s) was started but not finished: the old one is still accepted", f.what),
	}}
}

func (r *Rotations) restartForKeys(ctx context.Context) error {
	r.Logger.Info("a CA or key has changed: restarting the agent")
	return r.RestartAgent(ctx)
}

// install updates the shared files according to the spec.
func (r *Rotations) install(ctx context.Context, what string, o rotation.Spec) error {
	if what == master.KubernetesRotation {
		if err := r.checkSigner(ctx); err != nil {
			return err
		}
	}
	wrote, err := master.Install(r.Layout, o)
	if len(wrote) > 0 {
		r.recordStage(what, o, strings.Join(wrote, ", "), err)
	}
	return err
}

func (r *Rotations) recordStage(what string, o rotation.Spec, files string, err error) {
	r.Record(event.Event{Source: sourceRotation, Unit: what, Action: string(o.Stage), Reason: "ordered on " + o.By, Detail: files, Result: event.ResultOf(err)})
}

// applyEncryption returns an error while this master's API server does not encrypt Secrets with
// the spec's key.
func (r *Rotations) applyEncryption(ctx context.Context, o rotation.Spec) error {
	if r.IsSpare {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, metricsTime)
	defer cancel()
	for _, text := range o.Files {
		if err := kube.UsesEncryption(ctx, r.Probes.Admin, "https://"+r.Cluster.APIServerAddress(r.Self)+"/metrics", text); err != nil {
			return fmt.Errorf("the encryption key of Secrets: %w", err)
		}
	}
	return nil
}

// applyTokens returns an error while a process uses other keys for service accounts' tokens than
// the files have. The controller manager signs the tokens that are stored in Secrets.
func (r *Rotations) applyTokens(ctx context.Context, _ rotation.Spec) error {
	if err := r.restartStale(ctx, converge.Fresh{Units: []string{master.APIServer}}, "sa.key", "sa.pub"); err != nil {
		return err
	}
	return r.restartStale(ctx, converge.Fresh{Singletons: []string{config.KubeControllerManager}}, "sa.key")
}

// restartStale restarts those of the wanted processes that started before one of the files in the PKI directory changed.
func (r *Rotations) restartStale(ctx context.Context, want converge.Fresh, files ...string) (err error) {
	if want.Since, err = r.lastChange(files); err != nil {
		return err
	}
	processes := converge.Processes{Manager: r.Manager, Etcd: r.Etcd.Cluster, Safety: r.Safety, APIServerReady: r.Probes.APIServerReady, Logger: r.Logger}
	return processes.Converge(ctx, want)
}

// lastChange is when the last of the files was written.
func (r *Rotations) lastChange(files []string) (last time.Time, err error) {
	for _, name := range files {
		file := filepath.Join(r.Layout.PKI(), filepath.FromSlash(name))
		fi, err := os.Stat(file)
		if err != nil {
			return last, err
		}
		at := fi.ModTime()
		if now := time.Now(); at.After(now) { // the clock was set back; otherwise every process would seem too old
			if err := os.Chtimes(file, now, now); err != nil {
				return last, err
			}
			at = now
		}
		if at.After(last) {
			last = at
		}
	}
	return last, nil
}
