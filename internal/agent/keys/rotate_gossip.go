package keys

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/job"
	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/pki/rotation"
)

// applyGossip brings the gossip keys to the spec's stage, and returns an error while this agent uses other ones.
func (r *Rotations) applyGossip(_ context.Context, o rotation.Spec) error {
	if err := r.installGossip(o); err != nil {
		return err
	}
	return r.checkStartedAfter(pki.GossipKeyFile)
}

func (r *Rotations) installGossip(o rotation.Spec) error {
	store, err := pki.New(pki.Config{Dir: r.Layout.PKI()})
	if err != nil {
		return err
	}
	ring, err := store.ReadKeyring()
	if err != nil {
		return err
	}
	before := ring.Marshal()
	if !ring.Has(o.KeyID) {
		var keys rotation.Handover
		text, err := store.OpenOwn(o.Handovers[r.Self.Name])
		if err == nil {
			err = json.Unmarshal(text, &keys)
		}
		if err != nil {
			return fmt.Errorf("the new gossip key was not encrypted for this master (%w): run hactl cert rotate-all again", err)
		}
		// The backups' key comes first, so that no backup that the old one opens has the new gossip key.
		own, _ := job.ReadRecoveryKey(r.Layout) // it may be from an interrupted rotation that the command's master has missed
		keys.Recovery = backup.WithFormerKeys(keys.Recovery, own)
		if err := job.WriteRecoveryKey(r.Layout, keys.Recovery); err != nil {
			return err
		}
		ring.Active = append(ring.Active, keys.Gossip)
	}
	if o.Stage != rotation.Trust {
		ring = ring.Using(o.KeyID, o.Stage != rotation.Issue)
	}
	if bytes.Equal(ring.Marshal(), before) {
		return nil
	}
	err = atomicfile.Write(filepath.Join(r.Layout.PKI(), pki.GossipKeyFile), ring.Marshal(), 0o600)
	r.recordStage(rotation.Gossip, o, pki.GossipKeyFile, err)
	return err
}
