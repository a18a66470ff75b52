package stream

import (
	"bytes"
	"crypto/sha256"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/config/layout"
)

// heartbeats recognizes the writes that only say that somebody is alive. Nobody misses them after a restore.
type heartbeats struct {
	prefix string                       // of Kubernetes' keys
	nodes  map[string][sha256.Size]byte // the digest of each Node without its times
}

// all reports whether events are nothing but heartbeats. It must see every event.
func (h *heartbeats) all(events []*mvccpb.Event) bool {
	all := true
	for _, e := range events {
		all = h.is(e) && all
	}
	return all
}

func (h *heartbeats) is(e *mvccpb.Event) bool {
	key := string(e.Kv.Key)
	below := func(prefixes ...string) bool {
		return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(key, p) })
	}
	switch {
	case below(ledger.StreamKeys):
		return true
	case below(h.prefix + "/minions/"):
		was, known := h.nodes[key]
		delete(h.nodes, key)
		digest, ok := nodeDigest(e.Kv.Value)
		if ok {
			h.nodes[key] = digest
		}
		return ok && known && digest == was
	case e.Kv.Version < 2: // it was created or deleted
		return false
	}
	isBeat := below(layout.KeyRoot) && strings.HasSuffix(key, "/beat")
	return below(h.prefix+"/leases/", h.prefix+"/masterleases/", h.prefix+"/peerserverleases/", layout.KeyFences, layout.KeyVIPClients) ||
		key == "compact_rev_key" || isBeat
}

// nodeDigest ignores what a kubelet changes every five minutes even if nothing has happened.
func nodeDigest(value []byte) (digest [sha256.Size]byte, ok bool) {
	var envelope runtime.Unknown
	var node corev1.Node
	value, ok = bytes.CutPrefix(value, []byte("k8s\x00"))
	if !ok || envelope.Unmarshal(value) != nil || node.Unmarshal(envelope.Raw) != nil {
		return digest, false
	}
	node.ManagedFields = nil
	for i := range node.Status.Conditions {
		node.Status.Conditions[i].LastHeartbeatTime = metav1.Time{}
	}
	rest, err := node.Marshal()
	return sha256.Sum256(rest), err == nil
}
