package keys

import (
	"context"
	"errors"
	"path/filepath"
	"time"

	"github.com/hactl/hactl/internal/agent/supervise"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/pki/rotation"
)

// renewalsEvery is the pause between two checks for a CA that hactl cert renew-ca has renewed.
const renewalsEvery = 5 * time.Second

// followRenewals restarts what has read a CA's certificate before it was renewed, until ctx ends.
func (r *Rotations) followRenewals(ctx context.Context) error {
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	applied := map[string]time.Time{}
	_ = supervise.Every(ctx, renewalsEvery, func(ctx context.Context) error { // it ends with ctx
		err := r.applyRenewals(ctx, applied, time.Now())
		if errors.Is(err, errRestartAgent) {
			end(r.restartForKeys(ctx))
		}
		return err
	}, func(why string) { r.Logger.Warn("a renewed CA is not in use yet", "err", why) })
	return context.Cause(ctx)
}

// applyRenewals returns an error while a process uses a CA's former certificate. applied has the expiry of each
// former certificate that is known to be out of use.
func (r *Rotations) applyRenewals(ctx context.Context, applied map[string]time.Time, now time.Time) error {
	for _, ca := range []struct {
		file  string
		vital bool // without it, nobody can find out whether the cluster can spare a unit
		apply func(context.Context, rotation.Spec) error
	}{{"etcd/ca.crt", true, r.applyEtcdCA}, {"ca.crt", true, r.applyKubernetesCA}, {"front-proxy-ca.crt", false, r.applyFrontProxyCA}} {
		former, expiry := pki.RenewedFrom(filepath.Join(r.Layout.PKI(), ca.file))
		if former == nil || applied[ca.file].Equal(expiry) {
			continue
		}
		if ca.vital && now.After(expiry) {
			if err := r.restartAtOnce(ctx, ca.file); err != nil {
				return err
			}
		}
		if err := ca.apply(ctx, rotation.Spec{}); err != nil {
			return err
		}
		applied[ca.file] = expiry
	}
	return nil
}

// restartAtOnce restarts the units that started before the CA in file was renewed, and asks nobody: with the expired
// certificate, they cannot make or accept a connection.
func (r *Rotations) restartAtOnce(ctx context.Context, file string) error {
	if err := r.renewCertificates(ctx); err != nil {
		return err
	}
	readers := []string{master.APIServer}
	if file == "etcd/ca.crt" {
		readers = append(readers, master.Etcd, master.VIP)
	}
	for _, name := range r.Singletons() {
		readers = append(readers, master.Podmaster+name)
	}
	renewal := file + pki.BeforeRenewal
	if err := r.restartStale(ctx, converge.Fresh{Broken: readers}, renewal); err != nil {
		return err
	}
	return r.checkStartedAfter(renewal)
}
