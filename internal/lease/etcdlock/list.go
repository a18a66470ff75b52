package etcdlock

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/hactl/hactl/internal/lease"
)

// Info is what etcd knows about one singleton, as `hactl singleton ls -o json` prints it. The
// times are of the writers' wall clocks.
type Info struct {
	Name       string        `json:"name"`
	Holder     string        `json:"holder"`               // empty: nobody holds it
	Address    string        `json:"address"`              // the holder's
	Token      int64         `json:"token"`                // of the current or last lease
	Since      time.Time     `json:"since"`                // when the lease began, or ended
	TTL        time.Duration `json:"ttl"`                  // of the current or last lease, in nanoseconds
	Beat       int64         `json:"beat"`                 // changes with every renewal, so if it does not, the holder is dead
	Renewed    time.Time     `json:"renewed"`              // when the holder sent its last renewal
	Paused     bool          `json:"paused"`               // by `hactl singleton pause`
	MoveTo     string        `json:"moveTo"`               // to whom a hand-over was ordered that has not happened yet
	Last       string        `json:"last,omitempty"`       // the last holder, if nobody holds it now
	Ended      string        `json:"ended,omitempty"`      // why that lease ended
	Waiting    []Candidate   `json:"waiting"`              // all candidates but the holder
	Unreadable string        `json:"unreadable,omitempty"` // why parts of this record are missing
	Delay      time.Duration `json:"-"`                    // lease.Claim.LockDelay of the current lease
	Rev        int64         `json:"-"`                    // the revision of the last take, renewal or release; comparable between singletons
}

// List reads every singleton below Root, but not those whose name is a path elsewhere. With
// serializable the answer comes from one member alone: it needs no quorum, and may be stale.
func List(ctx context.Context, c *Client, serializable bool) ([]Info, error) {
	return list(ctx, c, Root, serializable)
}

// Get is List for one singleton. Info.Name is empty if etcd has no record of it.
func Get(ctx context.Context, c *Client, name string, serializable bool) (Info, error) {
	prefix, err := Prefix(name)
	if err != nil {
		return Info{}, err
	}
	infos, err := list(ctx, c, prefix, serializable)
	if err != nil {
		return Info{}, err
	}
	// The keys of other singletons may begin with the same prefix.
	i := slices.IndexFunc(infos, func(i Info) bool { return i.Name == nameOf(prefix) })
	if i < 0 {
		return Info{}, nil
	}
	return infos[i], nil
}

func list(ctx context.Context, c *Client, prefix string, serializable bool) ([]Info, error) {
	resp, err := c.get(ctx, &etcdserverpb.RangeRequest{
		Key: []byte(prefix), RangeEnd: []byte(prefix[:len(prefix)-1] + "0"), // "0" follows "/"
		Serializable: serializable,
	})
	if err != nil {
		return nil, fmt.Errorf("etcd: list singletons: %w", err)
	}
	return Parse(resp.Kvs), nil
}

// Parse returns the singletons among kvs, which are all keys below Root or below one
// singleton's prefix, for callers that read them with their own client. An unreadable record
// affects only its own Info.
func Parse(kvs []*mvccpb.KeyValue) []Info {
	byName := map[string]*Info{}
	for _, kv := range kvs {
		name, key, ok := split(string(kv.Key))
		if !ok {
			continue
		}
		info := byName[name]
		if info == nil {
			info = &Info{Name: name, Waiting: []Candidate{}}
			byName[name] = info
		}
		if err := info.apply(key, kv); err != nil {
			info.Unreadable = err.Error()
		}
	}
	infos := make([]Info, 0, len(byName))
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		info := *byName[name]
		info.Waiting = slices.DeleteFunc(info.Waiting, func(c Candidate) bool { return c.Name == info.Holder })
		slices.SortFunc(info.Waiting, func(a, b Candidate) int {
			return cmp.Or(b.Priority-a.Priority, strings.Compare(a.Name, b.Name))
		})
		infos = append(infos, info)
	}
	return infos
}

// split splits a full key into the singleton's name and the key below its prefix. A candidate
// may have any name, even "term".
func split(full string) (name, key string, ok bool) {
	dir, last := path.Split(full)
	if singleton, ok := waitingFor(dir); ok {
		return nameOf(singleton), keyWaiting + last, true
	}
	switch last {
	case keyTerm, keyBeat, keyOrder:
		return nameOf(dir), last, true
	}
	return "", "", false
}

// waitingFor returns the singleton whose candidates are listed in directory, if there is one.
func waitingFor(dir string) (singleton string, ok bool) {
	singleton, ok = strings.CutSuffix(dir, "/"+keyWaiting)
	if ok {
		_, err := Prefix(singleton)
		ok = err == nil
	}
	return singleton, ok
}

func (info *Info) apply(key string, kv *mvccpb.KeyValue) error {
	var rec lease.Record
	if err := apply(&rec, key, kv, false); err != nil {
		return err
	}
	if key == keyTerm || key == keyBeat {
		info.Rev = max(info.Rev, kv.ModRevision)
	}
	switch key {
	case keyTerm:
		var v termValue
		if err := json.Unmarshal(kv.Value, &v); err != nil {
			return err
		}
		info.TTL, info.Token, info.Since = rec.TTL, kv.ModRevision, v.Since
		if v.Ended != nil {
			info.Token, info.Since, info.Last, info.Ended = v.Ended.Token, v.Ended.At, v.Holder, v.Ended.Reason
			break
		}
		info.Holder, info.Address, info.Delay = v.Holder, v.Address, rec.LockDelay
	case keyBeat:
		var v beatValue
		if err := json.Unmarshal(kv.Value, &v); err != nil {
			return fmt.Errorf("beat at revision %d: %w", kv.ModRevision, err)
		}
		info.Beat, info.Renewed = kv.ModRevision, v.At
	case keyOrder:
		info.Paused, info.MoveTo = rec.Paused, rec.MoveTo
	default:
		if c, ok := parseCandidate(kv); ok {
			info.Waiting = append(info.Waiting, c)
		}
	}
	return nil
}
