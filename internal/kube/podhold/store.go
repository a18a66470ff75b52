package podhold

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/stored"
)

// Store holds and releases pods in a running etcd. Several masters may do so at the same time.
type Store struct {
	KV   clientv3.KV // with the API servers' certificate
	Pods string      // the prefix of the pods' keys, such as /registry/pods/
}

// HoldAll holds all pods that need it.
func (s Store) HoldAll(ctx context.Context) error {
	all, err := s.KV.Get(ctx, s.Pods, clientv3.WithPrefix())
	if err != nil {
		return fmt.Errorf("list the pods in etcd: %w", err)
	}
	if slices.ContainsFunc(all.Kvs, Unreadable) {
		return nil
	}
	for _, kv := range all.Kvs {
		name := strings.TrimPrefix(string(kv.Key), s.Pods)
		if Writes(s.Pods, name, kv.Value) == nil {
			continue
		}
		err := s.change(ctx, name, func(value []byte) (puts []clientv3.Op) {
			for key, value := range Writes(s.Pods, name, value) {
				puts = append(puts, clientv3.OpPut(key, string(value)))
			}
			return puts
		})
		if err != nil {
			return fmt.Errorf("hold pod %s: %w", name, err)
		}
	}
	return nil
}

// Held returns the held pods. It removes the markers of those that are gone, and releases those that no kubelet will
// start any more, such as a StatefulSet's pod that stays terminating on a lost node.
func (s Store) Held(ctx context.Context) (held []*corev1.Pod, _ error) {
	names, err := s.names(ctx, layout.KeyHeldPods)
	if err != nil {
		return nil, err
	}
	for name := range names {
		err := s.change(ctx, name, func(value []byte) []clientv3.Op {
			if p, ok := stored.Pod(value); ok && isHeld(p) && mustRunOnce(p) {
				held = append(held, p)
				return nil
			}
			return s.releasing(name, value)
		})
		if err != nil {
			return nil, fmt.Errorf("read the held pod %s: %w", name, err)
		}
	}
	return held, nil
}

// Names returns NAMESPACE/NAME of all pods.
func (s Store) Names(ctx context.Context) (map[string]bool, error) { return s.names(ctx, s.Pods) }

// Sight tells the other masters, through p's marker, that a node has just shown p's successor.
func (s Store) Sight(ctx context.Context, p *corev1.Pod, node string) error {
	if _, err := s.KV.Put(ctx, layout.KeyHeldPods+p.Namespace+"/"+p.Name, node); err != nil {
		return fmt.Errorf("record the successor of pod %s/%s: %w", p.Namespace, p.Name, err)
	}
	return nil
}

// Sighted returns the nodes of the calls of Sight after a revision of etcd, and the present revision.
func (s Store) Sighted(ctx context.Context, after int64) (nodes []string, now int64, _ error) {
	got, err := s.KV.Get(ctx, layout.KeyHeldPods, clientv3.WithPrefix(), clientv3.WithMinModRev(after+1))
	if err != nil {
		return nil, after, fmt.Errorf("read the held pods' markers: %w", err)
	}
	for _, kv := range got.Kvs {
		if len(kv.Value) > 0 {
			nodes = append(nodes, string(kv.Value))
		}
	}
	return nodes, got.Header.Revision, nil
}

// Marked returns NAMESPACE/NAME of the pods that have a marker, in order. It needs no access to the pods.
func (s Store) Marked(ctx context.Context) ([]string, error) {
	names, err := s.names(ctx, layout.KeyHeldPods)
	return slices.Sorted(maps.Keys(names)), err
}

// Release lets a pod start.
func (s Store) Release(ctx context.Context, p *corev1.Pod) error {
	name := p.Namespace + "/" + p.Name
	if err := s.change(ctx, name, func(value []byte) []clientv3.Op { return s.releasing(name, value) }); err != nil {
		return fmt.Errorf("release pod %s: %w", name, err)
	}
	return nil
}

// releasing returns the writes that remove a pod's marker, and its hold if it has one.
func (s Store) releasing(name string, value []byte) []clientv3.Op {
	ops := []clientv3.Op{clientv3.OpDelete(layout.KeyHeldPods + name)}
	if free, held := released(value); held {
		ops = append(ops, clientv3.OpPut(s.Pods+name, string(free)))
	}
	return ops
}

// change makes the writes that follow from a pod's value, which is nil if it is gone. It overwrites no other change.
func (s Store) change(ctx context.Context, name string, writes func(value []byte) []clientv3.Op) error {
	for key := s.Pods + name; ; {
		got, err := s.KV.Get(ctx, key)
		if err != nil {
			return err
		}
		value, revision := []byte(nil), int64(0)
		for _, kv := range got.Kvs {
			value, revision = kv.Value, kv.ModRevision
		}
		ops := writes(value)
		if len(ops) == 0 {
			return nil
		}
		done, err := s.KV.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(key), "=", revision)).Then(ops...).Commit()
		if err != nil || done.Succeeded {
			return err
		}
	}
}

func (s Store) names(ctx context.Context, prefix string) (map[string]bool, error) {
	got, err := s.KV.Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithKeysOnly())
	if err != nil {
		return nil, fmt.Errorf("list %s in etcd: %w", prefix, err)
	}
	names := map[string]bool{}
	for _, kv := range got.Kvs {
		names[strings.TrimPrefix(string(kv.Key), prefix)] = true
	}
	return names, nil
}
