package restore

import (
	"io"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/job"
	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/kube/podhold"
	"github.com/hactl/hactl/internal/ops/connect"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/storedtest"
)

// patroni is a StatefulSet's database with a leader record in each of the two forms, and its neighbours.
type patroni struct {
	when   types.UID
	pod    *corev1.Pod
	claim  types.UID
	leader string
}

func patroniAt(when types.UID) *patroni {
	return &patroni{when, storedtest.DatabasePod(when), "claim", "db-0"}
}

func (p *patroni) values(t *testing.T) map[string]string {
	values := map[string]string{}
	add := func(dir string, o interface {
		runtime.Object
		metav1.Object
	}) {
		values[path.Join("/registry", dir, o.GetNamespace(), o.GetName())] = string(storedtest.Value(t, o))
	}
	note := func(name string) metav1.ObjectMeta {
		return metav1.ObjectMeta{Namespace: "shop", Name: name, Annotations: map[string]string{"seen": string(p.when)}}
	}
	record := func(name, leader string) metav1.ObjectMeta {
		return metav1.ObjectMeta{Namespace: "shop", Name: name, Annotations: map[string]string{"leader": leader, "renewTime": string(p.when)}}
	}
	add("pods", p.pod)
	add("minions", &corev1.Node{Name: "w1"})
	add("minions", &corev1.Node{Name: "w2"})
	add(claims, &corev1.PersistentVolumeClaim{Namespace: "shop", Name: "data-db-0", UID: p.claim})
	add("services/endpoints", &endpoints{ObjectMeta: record("db", p.leader)})
	add("services/endpoints", &endpoints{ObjectMeta: note("db-sync")})
	add("services/endpoints", &endpoints{ObjectMeta: note("db-external"), Subsets: make([]endpointSubset, 1)})
	add("services/endpoints", &endpoints{ObjectMeta: record("db-2", "unknown")})
	add("services/endpoints", &endpoints{ObjectMeta: note("db-2-sync")})
	add("configmaps", &corev1.ConfigMap{ObjectMeta: record("pg-leader", p.leader)})
	add("configmaps", &corev1.ConfigMap{ObjectMeta: note("pg-config")})
	add("configmaps", &corev1.ConfigMap{ObjectMeta: note("pg-scripts"), Data: map[string]string{"a": "b"}})
	return values
}

func TestWhichPodsAndLeadersAreKept(t *testing.T) {
	const records = "db db-sync pg-config pg-leader"
	for name, c := range map[string]struct {
		since   func(*patroni)
		pod     bool
		records string
	}{
		"the pod was recreated":        {func(*patroni) {}, true, records},
		"on another node":              {func(p *patroni) { p.pod.Spec.NodeName = "w2" }, true, records},
		"on a node that joined since":  {func(p *patroni) { p.pod.Spec.NodeName = "w3" }, false, records},
		"by a rollout":                 {func(p *patroni) { p.pod.Labels["controller-revision-hash"] = "db-2" }, false, records},
		"by another StatefulSet":       {func(p *patroni) { p.pod.OwnerReferences[0].UID = "other" }, false, records},
		"with a device":                {func(p *patroni) { p.pod.Spec.ResourceClaims = []corev1.PodResourceClaim{{}} }, false, records},
		"with an ephemeral volume":     {func(p *patroni) { p.pod.Spec.Volumes[0].Ephemeral = &corev1.EphemeralVolumeSource{} }, false, records},
		"with another volume":          {func(p *patroni) { p.claim = "other" }, false, ""},
		"the leader was added since":   {func(p *patroni) { p.leader = "db-1" }, true, ""},
		"the leader has just resigned": {func(p *patroni) { p.leader = "" }, true, records},
	} {
		now := patroniAt("now")
		c.since(now)
		change := change{decoded(patroniAt("then").values(t), 1), decoded(now.values(t), 2), "/registry/"}
		values, names := change.leaderRecords()
		var kept []string
		for key := range maps.Keys(values) {
			kept = append(kept, path.Base(key))
		}
		if got := strings.Join(slices.Sorted(slices.Values(kept)), " "); got != c.records || len(names) != len(kept)/2 {
			t.Errorf("%s: it keeps %q, and names %q", name, got, names)
		}
		if got := change.recreatedPods(); (len(got) == 1) != c.pod {
			t.Errorf("%s: it keeps %d pods", name, len(got))
		}
	}
}

func TestARestoreAndItsUndoHoldPods(t *testing.T) {
	t.Parallel()
	ctx, m := t.Context(), newMachines(t, 1)[0]
	original := etcdtest.Start(t, 1, etcdtest.Options{}).Client()
	for key, value := range patroniAt("then").values(t) {
		must.Get(original.Put(ctx, key, value))(t)
	}
	snapshot := must.Get(original.Snapshot(ctx))(t)
	defer snapshot.Close()
	database, secrets := must.Get(io.ReadAll(etcdrestore.StripHash(snapshot)))(t), newSecrets(t, m)
	self, _ := m.Cluster.MasterByName(m.Name)
	// wantHeld also releases the pod, and then writes the next state.
	wantHeld := func(when string, uid, next types.UID, keySaved bool) {
		t.Helper()
		client := must.Get(connect.EtcdAsAPIServer(m.Layout, self.EtcdClientURL()))(t)
		defer client.Close()
		store := podhold.Store{KV: client, Pods: "/registry/pods/"}
		held := must.Get(store.Held(ctx))(t)
		record := must.Get(client.Get(ctx, "/registry/services/endpoints/shop/db"))(t).Kvs[0].Value
		if len(held) != 1 || held[0].UID != uid || !strings.Contains(string(record), string(uid)) {
			t.Fatalf("%s: want the state of %s, held: %v, %q", when, uid, held, record)
		}
		if state, _, err := ledger.Remembered(ctx, client); err != nil || state.KeyTaken.IsZero() == keySaved {
			t.Errorf("%s: the key was saved at %v: %v", when, state.KeyTaken, err)
		}
		must.Do(t, store.Release(ctx, held[0]))
		for key, value := range patroniAt(next).values(t) {
			must.Get(client.Put(ctx, key, value))(t)
		}
	}

	must.Do(t, m.restore(ctx, sourceOf("prod-1", database, secrets), started))
	wantHeld("on an empty machine", "then", "later", false)

	src := sourceOf("prod-2", database, secrets)
	src.from.Identity, src.identity = "recovery.key", must.Get(backup.NewRecoveryKey("prod"))(t)
	src.Files, src.Manifest.Members = map[string][]byte{recoveryKey: src.identity}, []backup.Member{{Name: self.Name, PeerURLs: []string{self.EtcdPeerURL()}}}
	must.Do(t, m.restore(ctx, src, started))
	wantHeld("on its master", "later", "latest", true)

	must.Do(t, Undo(ctx, Options{Machine: m.Config(nil)}))
	must.Do(t, m.bootstrap())
	wantHeld("after the undo", "later", "", false)
}

func TestOnlyACopyOfTheRecoveryKeyCountsAsSaved(t *testing.T) {
	l, key := layout.Layout{Root: t.TempDir()}, must.Get(backup.NewRecoveryKey("prod"))(t)
	for _, c := range []struct {
		file    string
		content []byte
		saved   bool
	}{
		{"recovery.key", key, true},
		{"", key, false},
		{job.RecoveryKeyFile(l), key, false},
		{"recipient.key", must.Get(backup.NewRecoveryKey("other"))(t), false},
	} {
		s := Source{from: From{Identity: c.file}, identity: c.content, Files: map[string][]byte{recoveryKey: key}}
		if got := s.openedWithCopy(l); got != c.saved {
			t.Errorf("%q: %v", c.file, got)
		}
	}
}

//nolint:staticcheck // Patroni still uses them
type (
	endpoints      = corev1.Endpoints
	endpointSubset = corev1.EndpointSubset
)
