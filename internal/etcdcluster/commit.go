package etcdcluster

import (
	"hash/crc32"
	"strings"
	"time"

	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/storage/backend"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"go.etcd.io/etcd/server/v3/storage/schema"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
)

// A write is durable once it is in the log. etcd commits it to the database later, which costs several
// pages and two syncs. An idle cluster only renews leases, so those renewals wait for etcd's timer, which
// is set to commitRenewalsEvery. A committer commits other changes as soon as upstream's timer would.

const (
	commitEvery         = 100 * time.Millisecond // etcd's default
	commitRenewalsEvery = 5 * time.Second
	// maxUncommitted is the number of entries or rows that get a commit even if all are renewals, because
	// a read that follows a write copies the list of uncommitted rows.
	maxUncommitted  = 128
	maxRenewalBytes = 4 << 10
)

// committer commits a member's database whenever more than renewals are waiting.
type committer struct {
	server   *etcdserver.EtcdServer
	database func() backend.Backend // returns the server's current one
	registry string                 // the API servers' prefix

	// What was last examined:
	applied  uint64
	revision int64
	settings uint32
}

// run returns when the server stops.
func (c *committer) run() {
	for {
		select { // without writes, no timer wakes the process
		case <-c.server.StoppingNotify():
			return
		case <-c.server.ApplyWait(c.applied + 1):
		}
		select {
		case <-c.server.StoppingNotify():
			return
		case <-time.After(commitEvery):
			c.commitIfDue(c.database())
		}
	}
}

func (c *committer) commitIfDue(db backend.Backend) {
	// A snapshot from the leader may replace and close db at any time, after which its methods panic.
	// KV().Commit is safe from that, but makes all writes wait for the longest read.
	defer func() {
		if c.database() != db {
			_ = recover()
		}
	}()
	if c.due(db) {
		db.ForceCommit()
	}
}

// due examines what was applied since the last call, and reports whether it needs a commit.
func (c *committer) due(db backend.Backend) bool {
	applied := c.server.AppliedIndex()
	if applied == c.applied {
		return false
	}
	revision := c.server.KV().Rev() // waits while a snapshot is loaded
	if c.database() != db {
		return false
	}
	tx := db.ReadTx()
	tx.RLock()
	defer tx.RUnlock()
	committed, _ := schema.UnsafeReadConsistentIndex(tx)
	if committed >= applied {
		c.applied = applied
		return false
	}
	settings := settingsSum(tx)
	due := applied-committed >= maxUncommitted || settings != c.settings || !c.onlyRenewals(tx, c.revision+1, revision+1)
	c.applied, c.revision, c.settings = applied, revision, settings
	return due
}

// onlyRenewals reports whether the revisions from from until before end hold nothing but a few renewals.
func (c *committer) onlyRenewals(tx backend.UnsafeReader, from, end int64) bool {
	row := func(revision int64) []byte { return mvcc.RevToBytes(mvcc.Revision{Main: revision}, mvcc.NewRevBytes()) }
	rows, values := tx.UnsafeRange(schema.Key, row(from), row(end), maxUncommitted)
	for i, value := range values {
		if len(value) > maxRenewalBytes {
			return false
		}
		e, err := etcddata.EventIn(rows[i], value)
		if err != nil || e.Kv.Version < 2 || !c.isLease(string(e.Kv.Key)) { // version 0 is a deletion, 1 a creation
			return false
		}
	}
	return len(rows) < maxUncommitted
}

// isLease reports whether key is a lease of Kubernetes itself or of hactl, or part of one. Operators' leases
// are left out, because a restore reads them from the database that it replaces.
func (c *committer) isLease(key string) bool {
	if rest, ok := strings.CutPrefix(key, c.registry+"/"); ok {
		return strings.HasPrefix(rest, "leases/kube-") || strings.HasPrefix(rest, "masterleases/") || strings.HasPrefix(rest, "peerserverleases/")
	}
	beat := strings.HasPrefix(key, layout.KeyRoot) && strings.HasSuffix(key, "/beat")
	return beat || key == layout.KeyVIPClients
}

// settingsSum returns a checksum of the members, versions, alarms and authentication, which have no
// revisions. It ignores the order of the rows, which a commit changes.
func settingsSum(tx backend.UnsafeReader) (sum uint32) {
	if v := schema.UnsafeReadStorageVersion(tx); v != nil {
		sum = crc32.ChecksumIEEE([]byte(v.String()))
	}
	for _, bucket := range []backend.Bucket{schema.Members, schema.MembersRemoved, schema.Cluster, schema.Alarm, schema.Auth} {
		_ = tx.UnsafeForEach(bucket, func(key, value []byte) error { // it only returns this function's errors
			sum += crc32.Update(crc32.ChecksumIEEE(key), crc32.IEEETable, value)
			return nil
		})
	}
	return sum
}
