package addons

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"
	"k8s.io/apimachinery/pkg/types"
)

// Consent lists the objects that a command has shown to its user. PruneAll, Adopt and Recreate hold only for
// those. An earlier hactl stores these flags without a Consent, and its agent applies them to any object.
type Consent struct {
	Adopt  []types.UID `json:"adopt,omitempty"`
	Delete []types.UID `json:"delete,omitempty"` // also those that are recreated, and the claims that go with their owners
}

// Armed reports whether s allows the applier something that needs a user's consent.
func (s Spec) Armed() bool { return s != s.Disarmed() }

// Disarmed returns s without what needs a user's consent. Adopt stays with a policy that changes no existing
// object, because there it only says that the object may exist.
func (s Spec) Disarmed() Spec {
	if s.Prune == PruneAll {
		s.Prune = PruneSafe
	}
	s.Adopt, s.Recreate, s.Consent = s.Adopt && s.Policy != Managed, false, nil
	return s
}

// Amend replaces the Spec of a record within its generation, so that the status holds and no Job runs again. It
// returns ErrChanged if the record has changed since it was read.
func (s *Store) Amend(ctx context.Context, r Record, spec Spec) (Record, error) {
	r.Spec, r.Format = spec, spec.format()
	value, err := json.Marshal(r)
	if err != nil {
		return Record{}, err
	}
	resp, err := s.client.Txn(ctx).If(at(keyWanted+r.Name, r.revision)).Then(clientv3.OpPut(keyWanted+r.Name, string(value))).Commit()
	switch {
	case err != nil:
		return Record{}, fmt.Errorf("write add-on %s to etcd: %w", r.Name, err)
	case !resp.Succeeded:
		return Record{}, ErrChanged
	}
	r.revision = resp.Header.Revision
	return r, nil
}

// Disarm ends the consent of each add-on whose change is complete. The applier does so itself, unless it is of
// an earlier hactl.
func (s *Store) Disarm(ctx context.Context) error {
	all, err := s.List(ctx)
	for _, a := range all {
		if a.Err == nil && a.Armed() && a.Status.State.Settled() {
			if _, err := s.Amend(ctx, a.Record, a.Disarmed()); err != nil && !errors.Is(err, ErrChanged) {
				return err
			}
		}
	}
	return err
}
