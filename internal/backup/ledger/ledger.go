// Package ledger stores in etcd what all masters need to know about the cluster's backups: the
// encrypted recovery key, the id that the backups of one cluster share, the last results, and the
// lock of the master that is making one.
package ledger

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/base/etcdrecord"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdmutex"
	"github.com/hactl/hactl/internal/pki"
)

// Keys in etcd.
const (
	idKey       = layout.KeyBackup + "id"
	idOfKey     = layout.KeyBackup + "id-of"      // the etcd cluster for which the id was created
	earlierKey  = layout.KeyBackup + "id-earlier" // previous ids, separated by spaces
	recoveryKey = layout.KeyBackup + "key"
	stateKey    = layout.KeyBackup + "state"

	generations = layout.KeyGenerations // the prefix of the records of all restores and recoveries, by package etcdcluster
)

// The keys for Lock: only one program at a time makes a backup, and only one restores one as a test.
const (
	Saving        = layout.KeyBackup + "lock"
	TestRestoring = layout.KeyBackup + "rehearsal-lock"
)

// lockTTL is how long the lock remains after a program dies during a backup.
const lockTTL = 30 * time.Second

// ErrBusy is returned by Lock while another program makes a backup.
var ErrBusy = errors.New("another backup is in progress")

// Ledger reads and writes these keys.
type Ledger struct {
	client  *clientv3.Client
	sealer  *pki.Sealer
	cluster string
}

// New returns the Ledger of a cluster. The gossip key encrypts the recovery key. The caller
// closes the client.
func New(client *clientv3.Client, gossipKey []byte, cluster string) (*Ledger, error) {
	s, err := pki.NewSealer(gossipKey, "recovery key in etcd of cluster "+cluster, recoveryKey)
	return &Ledger{client, s, cluster}, err
}

// ID returns the id of this cluster's backups. Every etcd cluster with the same data gets its
// own: a restored cluster, and the original that may still run elsewhere, must not remove each
// other's backups.
func (l *Ledger) ID(ctx context.Context) (string, error) {
	for {
		resp, err := l.client.Txn(ctx).Then(clientv3.OpGet(idKey), clientv3.OpGet(idOfKey), clientv3.OpGet(earlierKey)).Commit()
		if err != nil {
			return "", fmt.Errorf("read the id of the backups from etcd: %w", err)
		}
		id, of := resp.Responses[0].GetResponseRange().GetKvs(), resp.Responses[1].GetResponseRange().GetKvs()
		cluster, revision := strconv.FormatUint(resp.Header.ClusterId, 16), int64(0)
		if len(of) > 0 {
			revision = of[0].ModRevision
		}
		if len(id) > 0 && len(of) > 0 && string(of[0].Value) == cluster {
			return string(id[0].Value), nil
		}
		fresh := make([]byte, 4)
		_, _ = rand.Read(fresh) // it never fails
		puts := []clientv3.Op{clientv3.OpPut(idKey, hex.EncodeToString(fresh)), clientv3.OpPut(idOfKey, cluster)}
		if len(id) > 0 {
			earlier := string(id[0].Value)
			for _, kv := range resp.Responses[2].GetResponseRange().GetKvs() {
				earlier = string(kv.Value) + " " + earlier
			}
			puts = append(puts, clientv3.OpPut(earlierKey, earlier))
		}
		_, err = l.client.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(idOfKey), "=", revision)).Then(puts...).Commit()
		if err != nil {
			return "", fmt.Errorf("write the id of the backups to etcd: %w", err)
		}
	}
}

// Owner says which backups belong to this cluster, and which of them must stay.
func (l *Ledger) Owner(ctx context.Context) (backup.Owner, error) {
	id, err := l.ID(ctx)
	if err != nil {
		return backup.Owner{}, err
	}
	resp, err := l.client.Get(ctx, earlierKey)
	if err != nil {
		return backup.Owner{}, fmt.Errorf("read the earlier ids of the backups from etcd: %w", err)
	}
	s, err := l.State(ctx)
	o := backup.Owner{ID: id, Wanted: []string{s.Proven, s.Testing, s.Restoring}}
	for _, kv := range resp.Kvs {
		o.Earlier = strings.Fields(string(kv.Value))
	}
	return o, err
}

// RecoveryKey returns the cluster's recovery key, as a key file. The first caller creates it,
// unless have, this master's copy, contains one: a cluster that was restored with other secrets
// continues to use its masters' key. The same happens if the gossip key can no longer decrypt the
// one in etcd, since nobody can use it. A key that users saved before does not open backups made
// with the new one, so the State forgets that they did.
func (l *Ledger) RecoveryKey(ctx context.Context, have []byte) ([]byte, error) {
	for {
		resp, err := l.client.Get(ctx, recoveryKey)
		if err != nil {
			return nil, fmt.Errorf("read the recovery key from etcd: %w", err)
		}
		revision := int64(0)
		if len(resp.Kvs) > 0 {
			revision = resp.Kvs[0].ModRevision
			if key, err := l.sealer.Open(resp.Kvs[0].Value); err == nil {
				return l.addFormerKeys(ctx, key, have, revision)
			}
		}
		if have == nil {
			if have, err = backup.NewRecoveryKey(l.cluster); err != nil {
				return nil, err
			}
		}
		sealed, err := l.sealer.Seal(have)
		if err != nil {
			return nil, err
		}
		s, stateRevision, err := read(ctx, l.client)
		if err != nil {
			return nil, err
		}
		s.KeyTaken = time.Time{}
		state, err := json.Marshal(s)
		if err != nil {
			return nil, err
		}
		txn, err := l.client.Txn(ctx).
			If(l.keyRecord().At(revision), stateRecord(l.client).At(stateRevision)).
			Then(clientv3.OpPut(recoveryKey, string(sealed)), clientv3.OpPut(stateKey, string(state))).Commit()
		if err != nil {
			return nil, fmt.Errorf("write the recovery key to etcd: %w", err)
		}
		if txn.Succeeded {
			return have, nil
		}
	}
}

// ReplaceRecoveryKey makes key the cluster's recovery key. If that is a change, nobody has saved it yet.
func (l *Ledger) ReplaceRecoveryKey(ctx context.Context, key []byte) error {
	if have, err := l.RecoveryKey(ctx, key); err != nil || slices.Equal(have, key) {
		return err
	}
	if err := l.Update(ctx, func(s *State) { s.KeyTaken = time.Time{} }); err != nil {
		return err
	}
	return l.keyRecord().Put(ctx, key)
}

// addFormerKeys adds the keys that a restore has given to this master's copy, so that all masters get them.
func (l *Ledger) addFormerKeys(ctx context.Context, key, have []byte, revision int64) ([]byte, error) {
	all := backup.WithLaterKeys(key, have)
	if !backup.SameKey(key, have) || slices.Equal(all, key) {
		return key, nil
	}
	_, err := l.keyRecord().PutIf(ctx, l.keyRecord().At(revision), all)
	return all, err
}

func (l *Ledger) keyRecord() etcdrecord.Key[[]byte] {
	return etcdrecord.Key[[]byte]{KV: l.client, Name: recoveryKey, What: "the recovery key", Encode: l.sealer.Seal}
}

// State returns the results of the last backups; the zero State if there were none.
func (l *Ledger) State(ctx context.Context) (State, error) {
	s, _, err := read(ctx, l.client)
	return s, err
}

// Remembered returns the State from one member's local data, without a quorum, and the revision
// at which it was written. If several members answer, the highest revision is the newest.
func Remembered(ctx context.Context, member *clientv3.Client) (State, int64, error) {
	return read(ctx, member, clientv3.WithSerializable())
}

func stateRecord(client *clientv3.Client) etcdrecord.Key[State] {
	return etcdrecord.Key[State]{KV: client, Name: stateKey, What: "the state of the backups"}
}

func read(ctx context.Context, client *clientv3.Client, opts ...clientv3.OpOption) (State, int64, error) {
	e, err := stateRecord(client).Get(ctx, opts...)
	if err != nil {
		return e.Value, 0, err
	}
	if err := e.Value.noteRestore(ctx, client, e.Revision, opts...); err != nil {
		return e.Value, e.Revision, err
	}
	streams, err := readStreams(ctx, client, opts...)
	e.Value.Streams = streams.All
	return e.Value, e.Revision, err
}

// noteRestore corrects a state that was written at the revision, if the cluster was restored from a backup
// after that. A recovery does not count: it keeps the cluster's last state.
func (s *State) noteRestore(ctx context.Context, client *clientv3.Client, revision int64, opts ...clientv3.OpOption) error {
	if revision == 0 {
		return nil
	}
	resp, err := client.Get(ctx, generations, append(opts, clientv3.WithPrefix())...)
	if err != nil {
		return fmt.Errorf("read from etcd when the cluster was restored: %w", err)
	}
	if slices.ContainsFunc(resp.Kvs, func(kv *mvccpb.KeyValue) bool {
		var g struct{ Cause string }
		return kv.ModRevision > revision && json.Unmarshal(kv.Value, &g) == nil && g.Cause == "restored"
	}) {
		*s = s.afterRestore()
	}
	return nil
}

// Update changes the state. change may be called more than once.
func (l *Ledger) Update(ctx context.Context, change func(*State)) error {
	_, err := stateRecord(l.client).Update(ctx, func(s *State, revision int64) error {
		err := s.noteRestore(ctx, l.client, revision)
		if err == nil {
			change(s)
		}
		return err
	})
	return err
}

// Lock excludes other programs that do the same, Saving or TestRestoring, until the returned func is called
// or the program dies. It returns ErrBusy if another program holds the lock.
func (l *Ledger) Lock(ctx context.Context, key string) (release func(), err error) {
	mutex, err := etcdmutex.TryLock(ctx, l.client, key, lockTTL)
	if errors.Is(err, etcdmutex.ErrLocked) {
		return nil, ErrBusy
	}
	if err != nil {
		return nil, fmt.Errorf("lock the backups: %w", err)
	}
	return mutex.Unlock, nil
}
