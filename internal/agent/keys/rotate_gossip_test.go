package keys

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/agent/etcdconn"
	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/job"
	"github.com/hactl/hactl/internal/base/etcdclient"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/pki/rotation"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/test/must"
)

// masterWith returns the agent of a master that has the shared keys of first, or new ones.
func masterWith(t *testing.T, name string, first *Rotations) (*Rotations, *pki.Store) {
	r := &Rotations{Env: part.Env{
		Cluster: config.Default(), Etcd: &etcdconn.Conn{}, Self: config.Master{Name: name}, Layout: layout.Layout{Root: t.TempDir()}, Record: func(event.Event) {}, Logger: logging.Discard(),
	}}
	if first == nil {
		must.Get(master.EnsureSecrets(r.Layout, r.Cluster))(t)
	} else if err := master.WriteSecrets(r.Layout, r.Cluster, must.Get(master.ReadSecrets(first.Layout, r.Cluster))(t)); err != nil {
		t.Fatal(err)
	}
	store, self := must.Get(pki.New(pki.Config{Dir: r.Layout.PKI()}))(t), pki.Master{Name: name, Address: "10.0.0.1"}
	must.Get(store.EnsureLeaves(pki.Leaves{Self: self, Masters: []pki.Master{self}, ServiceIP: "10.96.0.1"}))(t)
	return r, store
}

// A former master has all shared keys and sees every spec, and still does not get the new keys.
func TestOnlyMastersGetTheNewGossipKey(t *testing.T) {
	m1, store := masterWith(t, "m1", nil)
	thief, stolen := masterWith(t, "m1", m1)
	old := must.Get(stolen.ReadKeyring())(t)
	keys := rotation.Handover{Gossip: bytes.Repeat([]byte{1}, 32), Recovery: must.Get(backup.NewRecoveryKey("prod"))(t)}
	block, _ := pem.Decode(must.Get(os.ReadFile(filepath.Join(m1.Layout.PKI(), "hactl/agent.crt")))(t))
	o := rotation.Begin(nil, nil, nil, nil)
	o.KeyID = pki.KeyID(keys.Gossip)
	o.Handovers = map[string][]byte{"m1": must.Get(pki.SealFor(must.Get(x509.ParseCertificate(block.Bytes))(t), must.Get(json.Marshal(keys))(t)))(t)}
	if err := thief.installGossip(o); err == nil {
		t.Error("the former master has decrypted the new keys")
	}

	// The gossip key waits until backups need the new key.
	obstacle := filepath.Join(m1.Layout.PKI(), pki.RecoveryKeyFile)
	if err := os.Mkdir(obstacle, 0o700); err != nil || m1.installGossip(o) == nil || must.Get(store.ReadKeyring())(t).Has(o.KeyID) || os.Remove(obstacle) != nil {
		t.Fatalf("the gossip key was installed without the backups' key: %v", err)
	}
	missed := must.Get(backup.NewRecoveryKey("prod"))(t) // of an interrupted rotation, and unknown to the command
	must.Do(t, job.WriteRecoveryKey(m1.Layout, missed))
	before := must.Get(must.Get(pki.NewSealer(old.Joined(), "test", "here"))(t).Seal([]byte("before")))(t)
	for _, want := range [][][]byte{{old.Active[0], keys.Gossip}, {keys.Gossip, old.Active[0]}, {keys.Gossip}, {keys.Gossip}} {
		err := errors.Join(m1.installGossip(o), m1.installGossip(o))
		if ring := must.Get(store.ReadKeyring())(t); err != nil || !slices.EqualFunc(ring.Active, want, bytes.Equal) || !ring.Shares(old) {
			t.Fatalf("%s: %d active keys, %v", o.Stage, len(ring.Active), err)
		}
		o = o.Advance()
	}
	if key := must.Get(job.ReadRecoveryKey(m1.Layout))(t); !bytes.HasPrefix(key, keys.Recovery) || !backup.Supersedes(key, missed) || !pki.StrictByDefault(m1.Layout.PKI()) {
		t.Error("the backups' key is the old one or lacks it, or the cluster has lost its defaults")
	}
	sealer := must.Get(pki.NewSealer(must.Get(store.ReadGossipKey())(t), "test", "here"))(t)
	must.Get(sealer.Open(before))(t)
	if _, err := must.Get(pki.NewSealer(old.Joined(), "test", "here"))(t).Open(must.Get(sealer.Seal([]byte("after")))(t)); !errors.Is(err, pki.ErrSealed) {
		t.Errorf("the old key decrypts a new record: %v", err)
	}

	// A restore may bring back the spec of an earlier rotation.
	o.KeyID = pki.KeyID(old.Active[0])
	if err := m1.installGossip(o); err != nil || !bytes.Equal(must.Get(store.ReadKeyring())(t).Active[0], keys.Gossip) {
		t.Errorf("a retired key is used again: %v", err)
	}
}

// Units restart without regard for the cluster only if the certificate that they have read has expired.
func TestOnlyAnExpiredCARestartsUnitsAtOnce(t *testing.T) {
	r, _ := masterWith(t, "m1", nil)
	manager := &podmasters{units: []units.State{{Name: master.Etcd, MainPID: os.Getpid()}, {Name: master.Balancer, MainPID: os.Getpid()}, {Name: master.APIServer}}}
	checks := 0
	r.Manager, r.Certificates = manager, &Certificates{log: r.Logger}
	decade := time.Now().AddDate(10, 0, 0)
	if err := r.applyRenewals(t.Context(), map[string]time.Time{}, decade); err != nil || len(manager.restarted) > 0 {
		t.Fatalf("without a renewal: restarted %v, %v", manager.restarted, err)
	}
	must.Get(must.Get(pki.New(pki.Config{Dir: r.Layout.PKI(), Now: func() time.Time { return decade }}))(t).RenewCAs())(t)

	r.Certificates.issue = func() ([]pki.Change, error) { checks++; return nil, nil }
	if err := r.applyRenewals(t.Context(), map[string]time.Time{}, decade); !errors.Is(err, errRestartAgent) || checks != 1 || !slices.Equal(manager.restarted, []string{master.Etcd}) {
		t.Errorf("after the expiry: restarted %v, %v", manager.restarted, err)
	}

	// Before the expiry, a unit that is due needs the restart lock, and there is no etcd to grant it.
	manager.restarted, r.Etcd.Cluster = nil, must.Get(etcdclient.New(etcdclient.Config{Endpoints: []string{"unix://" + filepath.Join(t.TempDir(), "none")}}))(t)
	defer r.Etcd.Close()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if err := r.applyRenewals(ended, map[string]time.Time{}, time.Now()); err == nil || len(manager.restarted) > 0 {
		t.Errorf("before the expiry: restarted %v, %v", manager.restarted, err)
	}
}
