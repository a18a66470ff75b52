package etcdadmin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
)

// Usage is how much space one kind of object uses, without the history that the next compaction
// drops.
type Usage struct {
	Kind  string `json:"kind"`  // "pods", "cilium.io/ciliumendpoints"; for other programs the first directory, such as "/hactl"
	Keys  int64  `json:"keys"`  // the exact number
	Bytes int64  `json:"bytes"` // estimated from the average of some of them
}

const (
	// usageKinds is the greatest number of kinds that are counted.
	usageKinds = 5000
	// usageSample is about how many bytes of each kind are read to find the average size.
	usageSample = 1 << 18
	// usageFirst is how many objects are read first, to find out how many objects that is.
	usageFirst = 8
)

// largeAnswers allows an answer with some objects of the greatest size.
var largeAnswers = grpc.MaxCallRecvMsgSize(2 * usageFirst * etcdconf.MaxRequestBytes)

// Usage returns what is in the database, with the largest kind first. It reads only from the
// member m, and only a few values of each kind.
func (a *Admin) Usage(ctx context.Context, m MemberStatus) (all []Usage, err error) {
	err = a.callFor(ctx, SnapshotTimeout, m, func(ctx context.Context, conn *grpc.ClientConn) error {
		all, err = usage(ctx, etcdserverpb.NewKVClient(conn), a.cfg.Kubernetes)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("count what is in the database of %s: %w", nameOf(m), plainError(err))
	}
	return all, nil
}

func usage(ctx context.Context, kv etcdserverpb.KVClient, k etcdconf.KubernetesKeys) ([]Usage, error) {
	found := map[string]*Usage{}
	from := []byte{0}
	for range usageKinds {
		next, err := kv.Range(ctx, &etcdserverpb.RangeRequest{Key: from, RangeEnd: []byte{0}, Limit: 1, KeysOnly: true, Serializable: true})
		if err != nil {
			return nil, err
		}
		if len(next.Kvs) == 0 {
			break
		}
		first := string(next.Kvs[0].Key)
		kind, keys := kindOf(k, first)
		u := found[kind]
		if u == nil {
			u = &Usage{Kind: kind}
			found[kind] = u
		}
		if err := u.add(ctx, kv, wire.KeyRange{From: first, To: keys.To}); err != nil {
			return nil, err
		}
		from = []byte(keys.To)
	}
	return bySize(found), nil
}

// add counts the keys in a range and estimates their size.
func (u *Usage) add(ctx context.Context, kv etcdserverpb.KVClient, keys wire.KeyRange) error {
	r := &etcdserverpb.RangeRequest{Key: []byte(keys.From), RangeEnd: []byte(keys.To), Limit: usageFirst, Serializable: true}
	resp, err := kv.Range(ctx, r, largeAnswers)
	if err != nil {
		return err
	}
	average := averageSize(resp)
	if resp.More && average*usageFirst < usageSample {
		r.Limit = usageSample / max(average, 1<<10)
		if resp, err = kv.Range(ctx, r, largeAnswers); err != nil {
			return err
		}
		average = averageSize(resp)
	}
	u.Keys += resp.Count
	u.Bytes += average * resp.Count
	return nil
}

func averageSize(r *etcdserverpb.RangeResponse) int64 {
	n := 0
	for _, kv := range r.Kvs {
		n += len(kv.Key) + len(kv.Value)
	}
	return int64(n / max(1, len(r.Kvs)))
}

// kindOf returns the kind of the object at a key, and the range of the keys of that kind.
// Kubernetes uses /registry/KIND/… for its first kinds, and /registry/GROUP/KIND/… for others,
// whose groups contain a dot. For the keys of other programs, the kind is their first directory.
func kindOf(k etcdconf.KubernetesKeys, key string) (string, wire.KeyRange) {
	dir := k.Dir()
	rest, ours := strings.CutPrefix(key, dir+"/")
	if !ours {
		first, _, inDir := strings.Cut(strings.TrimPrefix(key, "/"), "/")
		if !inDir {
			return key, wire.OneKey([]byte(key))
		}
		first = key[:len(key)-len(strings.TrimPrefix(key, "/"))] + first
		return first, wire.Below(first)
	}
	kind, more, inDir := strings.Cut(rest, "/")
	if !inDir {
		return kind, wire.OneKey([]byte(key))
	}
	hasSubkinds := strings.Contains(kind, ".") || kind == "services"
	if group, _, deeper := strings.Cut(more, "/"); deeper && hasSubkinds {
		kind += "/" + group
	}
	return kind, wire.Below(dir + "/" + kind)
}

// churnSample is how many changes Churn reads. Writes wait while etcd decodes all from the first one to the present.
const churnSample = 1000

// Churn returns the kinds of objects in the history of m. Here Usage.Keys is the number of
// changes. It reads the newest changes in the history.
func (a *Admin) Churn(ctx context.Context, m MemberStatus) ([]Usage, error) {
	found := map[string]*Usage{}
	if m.Revision <= 1 {
		return nil, nil // nothing was ever written
	}
	err := a.callFor(ctx, changeTimeout, m, func(ctx context.Context, conn *grpc.ClientConn) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		stream, err := etcdserverpb.NewWatchClient(conn).Watch(ctx, largeAnswers)
		if err != nil {
			return err
		}
		from := func(revision int64) error {
			all := []byte{0}
			return stream.Send(&etcdserverpb.WatchRequest{RequestUnion: &etcdserverpb.WatchRequest_CreateRequest{
				CreateRequest: &etcdserverpb.WatchCreateRequest{Key: all, RangeEnd: all, StartRevision: revision, Fragment: true},
			}})
		}
		if err := from(max(1, m.Revision-churnSample+1)); err != nil {
			return err
		}
		for n := 0; n < churnSample; {
			r, err := stream.Recv()
			if err != nil {
				return err
			}
			if r.CompactRevision >= m.Revision {
				return nil
			}
			if r.CompactRevision > 0 { // older changes were compacted
				if err := from(r.CompactRevision + 1); err != nil {
					return err
				}
			}
			for _, e := range r.Events {
				kind, _ := kindOf(a.cfg.Kubernetes, string(e.Kv.Key))
				if found[kind] == nil {
					found[kind] = &Usage{Kind: kind}
				}
				found[kind].Keys++
				found[kind].Bytes += int64(len(e.Kv.Key) + len(e.Kv.Value))
				n++
				if e.Kv.ModRevision >= m.Revision {
					return nil // this was the latest change at the time of the call
				}
			}
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("read the history of %s: %w", nameOf(m), plainError(err))
	}
	return bySize(found), nil
}

func bySize(found map[string]*Usage) []Usage {
	all := make([]Usage, 0, len(found))
	for _, u := range found {
		all = append(all, *u)
	}
	slices.SortFunc(all, func(a, b Usage) int { return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Kind, b.Kind)) })
	return all
}
