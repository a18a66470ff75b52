package rotate

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

const prefix = "/registry/secrets/"

// apiServer stores a rewritten Secret like one that uses the new key. The end-to-end tests use a
// real one.
type apiServer struct {
	etcd   *clientv3.Client
	writes atomic.Int32
	refuse string // part of the names of Secrets that a webhook rejects
	idle   bool   // it writes nothing
}

func (a *apiServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	parts := strings.Split(strings.TrimPrefix(r.URL.Path, "/api/v1/namespaces/"), "/")
	key := prefix + parts[0] + "/" + parts[2]
	switch {
	case r.Method != http.MethodPatch || parts[1] != "secrets":
		w.WriteHeader(http.StatusMethodNotAllowed)
	case a.refuse != "" && strings.Contains(parts[2], a.refuse):
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprint(w, `{"message": "a webhook says no"}`)
	case strings.HasPrefix(parts[2], "gone"):
		_, _ = a.etcd.Delete(r.Context(), key)
		w.WriteHeader(http.StatusNotFound)
	case !a.idle:
		a.writes.Add(1)
		_, _ = a.etcd.Put(r.Context(), key, "new:"+parts[2])
	}
}

// secrets returns n old Secrets, and one that is deleted at the same time.
func secrets(t *testing.T, a *apiServer, n int) *rewriter {
	t.Helper()
	a.etcd = etcdtest.Start(t, 1, etcdtest.Options{}).Client()
	for i := range n {
		must.Get(a.etcd.Put(t.Context(), fmt.Sprintf("%sdefault/s%03d", prefix, i), "old:"))(t)
	}
	for key, value := range map[string]string{prefix + "kube-system/gone": "old:", prefix + "kube-system/right": "new:", "/registry/configmaps/default/x": "plain"} {
		must.Get(a.etcd.Put(t.Context(), key, value))(t)
	}
	s := httptest.NewTLSServer(a)
	t.Cleanup(s.Close)
	return &rewriter{Etcd: a.etcd, Prefix: prefix, API: s.Client(), URL: s.URL}
}

func TestEverySecretIsRewritten(t *testing.T) {
	a := &apiServer{}
	s := secrets(t, a, 2*page+7)
	revision, err := s.Run(t.Context(), "new:")
	if err != nil || a.writes.Load() != 2*page+7 {
		t.Fatalf("%d written, %v", a.writes.Load(), err)
	}
	all, err := a.etcd.Get(t.Context(), prefix, clientv3.WithPrefix(), clientv3.WithRev(revision))
	if err != nil || len(all.Kvs) != 2*page+8 {
		t.Fatalf("%d Secrets, %v", len(all.Kvs), err)
	}
	for _, kv := range all.Kvs {
		if !strings.HasPrefix(string(kv.Value), "new:") {
			t.Errorf("%s is %s", kv.Key, kv.Value)
		}
	}
	if _, err := s.Run(t.Context(), "new:"); err != nil || a.writes.Load() != 2*page+7 {
		t.Errorf("again: %d written, %v", a.writes.Load(), err)
	}
	if yes, err := s.Forgotten(t.Context(), revision); yes || err != nil {
		t.Errorf("forgotten before it was: %v", err)
	}
	for _, c := range []struct {
		to   int64
		want bool
	}{{revision - 1, false}, {revision, true}} {
		must.Get(a.etcd.Compact(t.Context(), c.to))(t)
		if yes, err := s.Forgotten(t.Context(), revision); yes != c.want || err != nil {
			t.Errorf("without what was before %d, of %d: forgotten %v, %v", c.to, revision, yes, err)
		}
	}
}

func TestWhatCannotBeWritten(t *testing.T) {
	a := &apiServer{refuse: "s003"}
	s := secrets(t, a, 10)
	if _, err := s.Run(t.Context(), "new:"); err == nil || !strings.Contains(err.Error(), "default/s003") || !strings.Contains(err.Error(), "a webhook says no") {
		t.Errorf("%v", err)
	}
	a.refuse, a.idle = "", true
	if _, err := s.Run(t.Context(), "new:"); err == nil || !strings.Contains(err.Error(), "default/s003") {
		t.Errorf("an API server that writes nothing: %v", err)
	}
}
