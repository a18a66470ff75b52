package etcdrestore

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/server/v3/storage/datadir"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"google.golang.org/protobuf/proto"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/kube/podhold"
)

// This file lets a restore carry a few values over from the data that it replaces, and hold pods.

// KeyValues are keys of a database, each in its latest version.
type KeyValues map[string]*mvccpb.KeyValue

// Read returns the wanted keys of the prepared data.
func (p *Prepared) Read(wanted func(key string) bool) (KeyValues, error) {
	return readKeys(datadir.ToBackendFileName(p.staging), wanted)
}

// ReadReplaced returns the wanted keys of the data that Begin replaces, whose member must not run, and when that was
// last written. It returns none if there is no such data, or if it is older than the prepared data.
func (p *Prepared) ReadReplaced(wanted func(key string) bool) (keys KeyValues, written time.Time, err error) {
	dir := p.cfg.DataDir
	if !etcddata.HasData(dir) {
		aside := ListAside(dir) // an interrupted Begin has moved it there
		if len(aside) == 0 || aside[0].Replaced() {
			return nil, written, nil
		}
		dir = aside[0].Dir
	}
	file := datadir.ToBackendFileName(dir)
	if err := checkIntegrity(file); err != nil {
		return nil, written, err
	}
	if revision, err := etcddata.LastRevision(file); err != nil || revision < p.Revision {
		return nil, written, err
	}
	written, _ = etcddata.LastWrite(dir) // only for a message
	keys, err = readKeys(file, wanted)
	return keys, written, err
}

func readKeys(file string, wanted func(key string) bool) (KeyValues, error) {
	found := KeyValues{}
	err := etcddata.ViewDatabase(file, func(tx *bolt.Tx) error {
		return tx.Bucket(schema.Key.Name()).ForEach(func(row, value []byte) error {
			e, err := eventIn(row, value)
			if key := string(e.Kv.Key); e.Type == mvccpb.Event_DELETE {
				delete(found, key)
			} else if wanted(key) {
				found[key] = e.Kv
			}
			return err
		})
	})
	if err != nil {
		return nil, err
	}
	return found, nil
}

// HoldPods keeps the pods of the prepared data from starting beside their successors (package podhold).
func (p *Prepared) HoldPods() error {
	prefix := p.cfg.Kubernetes.Pods()
	keys, err := p.Read(func(key string) bool {
		return strings.HasPrefix(key, prefix) || strings.HasPrefix(key, layout.KeyHeldPods)
	})
	if err != nil {
		return err
	}
	values := map[string][]byte{}
	for key, kv := range keys {
		name, isPod := strings.CutPrefix(key, prefix)
		if isPod && podhold.Unreadable(kv) {
			return nil
		}
		maps.Copy(values, podhold.Writes(prefix, name, kv.Value))
	}
	return p.Update(keys, values)
}

// Update writes values in the new generation's first revision. keys is from Read, and has those of them that exist.
func (p *Prepared) Update(keys KeyValues, values map[string][]byte) error {
	if len(values) == 0 {
		return nil
	}
	db, err := bolt.Open(datadir.ToBackendFileName(p.staging), 0o600, &bolt.Options{NoFreelistSync: true, FreelistType: bolt.FreelistMapType})
	if err != nil {
		return err
	}
	err = db.Update(func(tx *bolt.Tx) error {
		for _, key := range slices.Sorted(maps.Keys(values)) {
			kv := proto.CloneOf(cmp.Or(keys[key], &mvccpb.KeyValue{Key: []byte(key), CreateRevision: p.Raised}))
			kv.Value, kv.Version, kv.ModRevision = values[key], kv.Version+1, p.Raised
			p.updates++ // the generation's record comes first
			row := rowOf(mvcc.Revision{Main: p.Raised, Sub: p.updates})
			value, err := proto.Marshal(kv)
			if err := errors.Join(err, tx.Bucket(schema.Key.Name()).Put(row, value)); err != nil {
				return err
			}
		}
		return nil
	})
	return errors.Join(err, db.Close())
}
