// Package downtime keeps the records of machines in maintenance, in etcd. They are on no lease, so that they
// outlast the command that wrote them and a reboot.
package downtime

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/base/etcdrecord"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/status"
)

// timeout limits each call to etcd.
const timeout = 5 * time.Second

// Record is a machine in maintenance, with what its end has to know.
type Record struct {
	status.Maintenance
	Cordoned   bool     `json:"cordoned,omitempty"`   // its node took pods before
	BootID     string   `json:"bootID,omitempty"`     // as its node reported it before
	DaemonSets []string `json:"daemonSets,omitempty"` // those whose pod was ready there before, as NAMESPACE/NAME
	// Workloads are the controllers of its pods, as NAMESPACE/KIND/NAME, with how many ready pods each had before.
	Workloads map[string]int `json:"workloads,omitempty"`
	// Lapse is how long the record may stay unchanged before an agent ends the maintenance; 0: for ever.
	Lapse time.Duration `json:"lapse,omitempty"`
	// Cluster is etcd's cluster ID. A record with another one has come out of a backup.
	Cluster uint64 `json:"cluster,string"`

	revision int64 // of its last change; 0: it is new
}

// Revision identifies the record's last change.
func (r Record) Revision() int64 { return r.revision }

// Roster is all records at one moment.
type Roster struct {
	Records []Record // by name

	revision int64
	cluster  uint64
}

// Read returns the roster. A record that is unreadable or comes from a backup has the state Ending: it keeps
// no unit stopped, and waits for an administrator.
func Read(ctx context.Context, kv clientv3.KV, opts ...clientv3.OpOption) (Roster, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	got, err := kv.Get(ctx, layout.KeyMaintenance, append(opts, clientv3.WithPrefix())...)
	if err != nil {
		return Roster{}, fmt.Errorf("ask etcd who is in maintenance: %w", err)
	}
	all := Roster{revision: got.Header.GetRevision(), cluster: got.Header.GetClusterId()}
	for _, item := range got.Kvs {
		var r Record
		if json.Unmarshal(item.Value, &r) != nil {
			r = Record{Maintenance: status.Maintenance{Role: status.AsMaster, Reason: "its record is unreadable"}}
		}
		if r.Cluster != all.cluster {
			r.State = status.Ending
		}
		r.Machine, r.revision = strings.TrimPrefix(string(item.Key), layout.KeyMaintenance), item.ModRevision
		all.Records = append(all.Records, r)
	}
	return all, nil
}

// Of returns a machine's record, if it has one.
func (all Roster) Of(machine string) (Record, bool) {
	for _, r := range all.Records {
		if r.Machine == machine {
			return r, true
		}
	}
	return Record{}, false
}

// Master returns the master that is in maintenance; empty: none is.
func (all Roster) Master() string {
	return (&status.Report{Maintenance: all.Machines()}).MasterInMaintenance()
}

// Machines returns what users see of the records.
func (all Roster) Machines() (machines []status.Maintenance) {
	for _, r := range all.Records {
		machines = append(machines, r.Maintenance)
	}
	return machines
}

// Put writes a record of this roster, or a new one. It returns false if that record has changed
// since the roster was read or, for a new one, if any other was added: a decision that rests on the roster is void then.
func (all Roster) Put(ctx context.Context, kv clientv3.KV, r Record) (bool, error) {
	r.Cluster = all.cluster
	key := r.key(kv)
	unchanged := key.At(r.revision)
	if r.revision == 0 {
		unchanged = clientv3.Compare(clientv3.CreateRevision(layout.KeyMaintenance).WithPrefix(), "<", all.revision+1)
	}
	_, err := key.PutIf(ctx, unchanged, r)
	return written(err)
}

// Remove deletes the record. It returns false if that has changed since it was read.
func (r Record) Remove(ctx context.Context, kv clientv3.KV) (bool, error) {
	key := r.key(kv)
	return written(key.DeleteIf(ctx, key.At(r.revision)))
}

func (r Record) key(kv clientv3.KV) etcdrecord.Key[Record] {
	return etcdrecord.Key[Record]{KV: kv, Name: layout.KeyMaintenance + r.Machine, What: "the maintenance of " + r.Machine, Timeout: timeout}
}

func written(err error) (bool, error) {
	if errors.Is(err, etcdrecord.ErrChanged) {
		return false, nil
	}
	return err == nil, err
}
