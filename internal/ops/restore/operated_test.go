package restore

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/mutant"
)

const (
	dbKey    = "/registry/example.com/databases/shop/db"
	claimKey = "/registry/persistentvolumeclaims/shop/db-1"
	podKey   = "/registry/pods/shop/db-1"
)

// shop returns the keys of a database and its neighbours. Each has the text when in its spec and its status.
func shop(when string) map[string]string {
	const owned = `,"ownerReferences":[{"apiVersion":"example.com/v1","kind":"Database","name":"db","uid":"Database-db","controller":true}]`
	all := map[string]string{}
	for key, o := range map[string]struct{ version, kind, owner string }{
		dbKey:                                   {"example.com/v1", "Database", ""},
		claimKey:                                {"v1", "PersistentVolumeClaim", owned},
		podKey:                                  {"v1", "Pod", owned},
		"/registry/leases/shop/db":              {"coordination.k8s.io/v1", "Lease", owned},
		"/registry/example.com/quorums/shop/db": {"example.com/v1", "Quorum", owned},
		"/registry/secrets/shop/db":             {"v1", "Secret", owned},
		"/registry/pods/shop/web":               {"v1", "Pod", ""},
		"/registry/example.com/databases/shop/ram": {"example.com/v1", "Database", ""},
	} {
		all[key] = fmt.Sprintf(`{"apiVersion":%q,"kind":%q,"metadata":{"generation":1,"name":%q,"namespace":"shop","uid":"%[2]s-%[3]s"%[4]s},"spec":{"asked":%[5]q,"nodeName":"m1"},"status":{"seen":%[5]q}}`,
			o.version, o.kind, filepath.Base(key), o.owner, when)
	}
	return all
}

func decoded(values map[string]string, revision int64) objects {
	keys := etcdrestore.KeyValues{}
	for key, value := range values {
		keys[key] = &mvccpb.KeyValue{Value: []byte(value), ModRevision: revision}
	}
	return decodeObjects(keys, "/registry/")
}

func TestWhichStateIsKept(t *testing.T) {
	for name, c := range map[string]struct {
		key, old, now string // the change since the backup
		carried       int
		generation    string
	}{
		"it has failed over":     {carried: 4},
		"its spec has changed":   {dbKey, `"generation":1`, `"generation":5`, 4, "6"},
		"its pod was replaced":   {key: podKey, old: "Pod-db-1", now: "new", carried: 4},
		"its pod has moved":      {key: podKey, old: "m1", now: "m2", carried: 3},
		"the pod is another's":   {key: podKey, old: "Database-db", now: "other", carried: 3},
		"it was created again":   {key: dbKey, old: "Database-db", now: "new"},
		"it is being deleted":    {key: dbKey, old: `"generation"`, now: `"deletionTimestamp":"2027-01-01T00:00:00Z","generation"`},
		"it has a newer version": {key: dbKey, old: "/v1", now: "/v2"},
		"it is encrypted":        {key: dbKey, old: "{", now: "k8s:enc:"},
		"it has another claim":   {key: claimKey, old: "Claim-db-1", now: "new"},
	} {
		present := shop("now")
		present[c.key] = strings.Replace(present[c.key], c.old, c.now, 1)
		values, kept, err := carryOver(decoded(shop("then"), 1), decoded(present, 2))
		want := "[]"
		if c.carried > 0 {
			want = "[Database shop/db]"
			for _, part := range []string{`"asked":"then"`, `"seen":"now"`, `"generation":` + cmp.Or(c.generation, "1")} {
				if !bytes.Contains(values[dbKey], []byte(part)) {
					t.Errorf("%s: %s lacks %s", name, values[dbKey], part)
				}
			}
		}
		if len(values) != c.carried || fmt.Sprint(kept) != want || err != nil {
			t.Errorf("%s: it keeps %s, with %s: %v", name, kept, values, err)
		}
	}
	if values, kept, err := carryOver(decoded(shop("now"), 2), decoded(shop("then"), 1)); len(values)+len(kept) > 0 || err != nil {
		t.Errorf("from the restore of an older backup, it keeps %s: %v", values, err)
	}
}

func TestAnOperatorKeepsItsStatus(t *testing.T) {
	t.Parallel()
	type restoring struct {
		*run
		*membertest.Master
		prepared *etcdrestore.Prepared
	}
	for name, c := range map[string]struct {
		before     func(restoring) error
		seen, says string
	}{
		"on its master": {func(restoring) error { return nil }, "now", "the status of Database shop/db stays"},
		"after an interruption": {func(r restoring) error {
			_, err := etcdrestore.MoveDataAside(r.Cfg)
			return err
		}, "now", "Not taken back"},
		"not from a practice copy": {func(r restoring) error { r.src.Manifest.EtcdID = "another"; return nil }, "then", ""},
		"not from older data":      {func(r restoring) error { r.prepared.Revision += 1000; return nil }, "then", staleStatus},
		"not from an empty disk":   {func(r restoring) error { return os.RemoveAll(r.Cfg.DataDir) }, "then", staleStatus},
		"not from damaged data":    {func(r restoring) error { return os.Truncate(r.Cfg.DataDir+"/member/snap/db", 9000) }, "then", "is damaged"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m, l := membertest.NewMasters(t, 1)[0], layout.Layout{Root: t.TempDir()}
			membertest.StartAll([]*membertest.Master{m})
			write := func(when string) {
				for key, value := range shop(when) {
					membertest.MustPut(t, m, key, value)
				}
			}
			write("then")
			snapshot := must.Get(m.Client().Snapshot(t.Context()))(t)
			database := must.Get(io.ReadAll(etcdrestore.StripHash(snapshot)))(t)
			write("now")
			must.Do(t, cmp.Or(snapshot.Close(), m.Stop(), os.MkdirAll(filepath.Dir(l.State()), 0o700), os.Symlink(m.Cfg.StateDir, l.State())))

			var said strings.Builder
			r := &run{session: session{layout: l}, src: &Source{progress: &said}, cluster: config.Default()}
			r.Machine.Progress, r.src.Manifest.EtcdID = &said, must.Get(etcddata.ReadGeneration(l.State()))(t).ClusterID
			r.src.repeats.Operated = []string{"Database shop/db"}
			p := must.Get(etcdrestore.Prepare(m.Cfg, etcdrestore.Source{Database: bytes.NewReader(database), Cause: etcddata.Restoring, From: "prod-1"}))(t)
			if err := cmp.Or(c.before(restoring{r, m, p}), r.replaceData(p)); err != nil || !strings.Contains(said.String(), c.says) {
				t.Fatalf("%v\n%s", err, &said)
			}
			m.Start()
			m.WaitServing()
			for key, seen := range map[string]string{dbKey: c.seen, podKey: c.seen, claimKey: "then", "/registry/secrets/shop/db": "then"} {
				if got := must.Get(m.Client().Get(t.Context(), key))(t).Kvs[0].Value; !bytes.Contains(got, []byte(`"seen":"`+seen)) {
					t.Errorf("want the status of %s: %s", seen, got)
				}
			}
		})
	}
}

var sourceMutants = mutant.Set{
	"the status is the backup's":  mutant.New("etcdcluster/etcdrestore/carry.go", "= values[key],", "= kv.Value,", "ops/restore", "TestAnOperatorKeepsItsStatus"),
	"a practice copy is believed": mutant.New("ops/restore/replace.go", "if r.wasMaster() {", "if true {", "ops/restore", "TestAnOperatorKeepsItsStatus"),
	"older data is believed":      mutant.New("etcdcluster/etcdrestore/carry.go", "revision < p.Revision", "revision < 0", "ops/restore", "TestAnOperatorKeepsItsStatus"),
	"an older object is believed": mutant.New("ops/restore/operated.go", "o.revision >= old.revision", "true", "ops/restore", "TestWhichStateIsKept"),
	"any claims will do":          mutant.New("ops/restore/operated.go", "slices.Equal(had[old.UID], has[old.UID])", "has != nil", "ops/restore", "TestWhichStateIsKept"),
	"a restore holds no pod":      mutant.New("ops/restore/replace.go", "!r.cluster.IsPractice()", "false", "ops/restore", "TestARestoreAndItsUndoHoldPods"),
	"an undo holds no pod":        mutant.New("ops/bootstrap/run.go", "Do: r.awaitVoter", "Do: r.AwaitVoter", "ops/restore", "TestARestoreAndItsUndoHoldPods"),
	"a bad rollout's pod stays": mutant.New("ops/restore/present.go", "&& sameTemplate &&", "&& (sameTemplate || ok) &&",
		"ops/restore", "TestWhichPodsAndLeadersAreKept"),
	"any leader will do":            mutant.New("ops/restore/present.go", " || !c.hasLeaderOf(now)", "", "ops/restore", "TestWhichPodsAndLeadersAreKept"),
	"a resumed restore starts over": mutant.New("ops/restore/steps.go", "o.untilRestored(o.createOrJoin, o.resume)", "o.createOrJoin", "ops/restore", "TestThreeMachinesRestoreWhereverTwoAreInterrupted"),
}

// TestMutantsAreCaught, with the tag faults, builds and runs them.
func TestMutantsFitTheSource(t *testing.T) { sourceMutants.Fit(t) }
