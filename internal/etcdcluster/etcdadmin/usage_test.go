package etcdadmin

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
)

func TestKinds(t *testing.T) {
	for key, want := range map[string]struct {
		kind, from, to string
	}{
		"/registry/pods/default/a":                    {"pods", "/registry/pods/", "/registry/pods0"},
		"/registry/services/specs/default/kubernetes": {"services/specs", "/registry/services/specs/", "/registry/services/specs0"},
		"/registry/cilium.io/ciliumendpoints/x/y":     {"cilium.io/ciliumendpoints", "/registry/cilium.io/ciliumendpoints/", "/registry/cilium.io/ciliumendpoints0"},
		"/registry/ranges/serviceips":                 {"ranges", "/registry/ranges/", "/registry/ranges0"},
		"/registry/health":                            {"health", "/registry/health", "/registry/health\x00"},
		"/hactl/v1/backup/id":                         {"/hactl", "/hactl/", "/hactl0"},
		"compact_rev_key":                             {"compact_rev_key", "compact_rev_key", "compact_rev_key\x00"},
		"calico/ipam/a":                               {"calico", "calico/", "calico0"},
		"/":                                           {"/", "/", "/\x00"},
	} {
		kind, keys := kindOf((etcdconf.KubernetesKeys{}), key)
		if kind != want.kind || keys != (wire.KeyRange{From: want.from, To: want.to}) {
			t.Errorf("%s: %q, %q; want %q", key, kind, keys, want)
		}
	}
	if kind, _ := kindOf((etcdconf.KubernetesKeys{Prefix: "/prod"}), "/prod/pods/a/b"); kind != "pods" {
		t.Errorf("with a prefix of its own: %s", kind)
	}
}

// Each key is counted once, and the sizes are approximately right.
func TestUsage(t *testing.T) {
	t.Parallel()
	c := etcdtest.Start(t, 1, etcdtest.Options{})
	cl, ctx := c.Client(), membertest.Within(t)
	put := func(n, size int, format string) {
		for i := range n {
			must.Get(cl.Put(ctx, fmt.Sprintf(format, i), strings.Repeat("x", size)))(t)
		}
	}
	put(300, 8000, "/registry/events/default/%d")
	put(20, 1000, "/registry/pods/default/%d")
	put(5, 10, "/registry/apiregistration.k8s.io/apiservices/%d")
	put(3, 10, "/registry/zone.example.com/%d") // a directory with a dot, but without a kind below it
	put(2, 10, "/hactl/%d")
	put(1, 10, "key%d")
	admin := New(Config{Endpoints: c.Endpoints()})
	ms := must.Get(admin.Members(ctx))(t)
	got := must.Get(admin.Usage(ctx, ms[0]))(t)
	var text []string
	for _, u := range got {
		text = append(text, fmt.Sprintf("%s %d", u.Kind, u.Keys))
	}
	want := "events 300, pods 20, apiregistration.k8s.io/apiservices 5, zone.example.com 3, /hactl 2, key0 1"
	if s := strings.Join(text, ", "); s != want {
		t.Errorf("%s\nwant %s", s, want)
	}
	if b := got[0].Bytes; b < 300*8000 || b > 300*8100 {
		t.Errorf("events have %d bytes", b)
	}

	// The history has all writes, including those of deleted keys, but not those that were
	// compacted.
	churn := func(want string) {
		t.Helper()
		ms := must.Get(admin.Members(ctx))(t)
		got, err := admin.Churn(ctx, ms[0])
		if err != nil || len(got) == 0 || fmt.Sprintf("%s %d", got[0].Kind, got[0].Keys) != want {
			t.Errorf("history %v, %v; want most of it %s", got, err, want)
		}
	}
	churn("events 300")
	last := must.Get(cl.Get(ctx, "x"))(t)
	must.Get(cl.Compact(ctx, last.Header.Revision))(t)
	for range 7 {
		put(1, 100, "/registry/leases/kube-system/%d")
	}
	churn("leases 7")
	for range churnSample {
		put(1, 1, "/registry/pods/default/%d")
	}
	churn(fmt.Sprint("pods ", churnSample)) // only the newest are read
}
