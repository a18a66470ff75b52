package membership

import (
	"context"
	"errors"
	"fmt"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/steps"
)

// Secrets is the step that creates or fetches the CAs and keys that all masters share.
func (c *Candidate) Secrets(ctx context.Context) (string, error) {
	if c.Phase() != rendezvous.Fresh {
		return "the cluster's keys are already here", nil
	}
	var note, hint string
	ended := func(ctx context.Context, reason error) error { return converge.TimedOut(ctx, reason.Error(), hint) }
	err := steps.Wait{Every: pauseTime, Say: c.SayWaiting, Ended: ended}.Until(ctx, func(ctx context.Context) (string, error) {
		n, err := c.Agree(ctx)
		if err != nil {
			return "", err
		}
		hint = n.Hint
		switch n.Do {
		case MakeSecrets:
			s, err := master.EnsureSecrets(c.Layout, c.Cluster)
			if err != nil {
				return "", err
			}
			c.ca.Store(s.Fingerprint())
			note = "created the cluster's keys: " + n.Why
		case FetchSecrets:
			from, err := c.fetch(ctx, n.From)
			if errors.Is(err, errOtherSecrets) {
				return "", err
			}
			if err != nil {
				return err.Error(), nil
			}
			note = "fetched the cluster's keys from " + from
		default:
			return "", fmt.Errorf("this machine has no keys, but was told to %s", n.Do)
		}
		c.enterPhase(rendezvous.HasSecrets)
		return "", nil
	})
	return note, err
}

// errOtherSecrets is returned, wrapped, if this machine has another cluster's keys.
var errOtherSecrets = errors.New("this machine's keys are not the cluster's")

// fetch asks the machines in turn for the secrets, and stores them. If this machine already has
// different ones, asking others does not help.
func (c *Candidate) fetch(ctx context.Context, from []string) (string, error) {
	var errs []error
	for _, name := range from {
		s, err := c.rendezvous.SecretsOf(ctx, name)
		if err == nil {
			if err = master.WriteSecrets(c.Layout, c.Cluster, s); err == nil {
				c.ca.Store(s.Fingerprint())
				return name, nil
			}
			if exitcode.Of(err) == exitcode.Refused {
				return "", fmt.Errorf("%w: keys from %s: %w", errOtherSecrets, name, err)
			}
		}
		errs = append(errs, fmt.Errorf("keys from %s: %w", name, err))
	}
	return "", errors.Join(errs...)
}
