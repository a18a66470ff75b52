package etcdlock

import (
	"errors"
	"testing"

	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

// Names as people write them. Only harmful ones are refused.
func TestUsable(t *testing.T) {
	for name, ok := range map[string]bool{
		"report": true, "registry": true, "/apps/report": true, "/registry.d/x": true, "/Registry/x": true, "/apps/registry/x": true,
		"/hactl/singletons/report": true, "/hactl/singletons/team/report": true, "/hactl-lab/x": true,
		"waiting": true, "/waiting": true, "/jobs/waiting/x": true, "/hactl/singletons/waiting": true,
		"/jobs/waiting": false, "/jobs/waiting/": false, "/hactl/singletons/report/waiting": false, "/waiting/waiting": false,
		"/registry": false, "/registry/": false, "//registry": false, "/registry/secrets": false, "/a/../registry/secrets/": false, "/./registry//x": false,
		"/hactl": false, "/hactl/v1": false, "/hactl/v1/token": false, "/hactl/watchdog/marks/m1": false, "/hactl/probe": false,
		"/hactl/singletons": false, "/hactl/singletons/../v1": false, "/": false, "": false, "a/b": false,
	} {
		if err := Usable(name); (err == nil) != ok {
			t.Errorf("%q: %v, want usable %v", name, err, ok)
		}
	}
}

// An API server's directory is recognised by a key that each API server has.
func TestCheckPlace(t *testing.T) {
	cluster := etcdtest.Shared(t)
	must.Get(cluster.Client().Put(t.Context(), "/prod/k8s/namespaces/kube-system", "x"))(t)
	c := dial(t, cluster)
	for name, ok := range map[string]bool{
		"report": true, "/report": true, "/prod/report": true, "/prod": true, "/prod/k8s-2/secrets": true,
		"/prod/k8s": false, "/prod/k8s/secrets": false, "/prod/k8s/minions/m1/x": false,
	} {
		l := must.Get(c.Lock(name))(t)
		if err := l.CheckPrefix(t.Context()); ok && err != nil || !ok && !errors.Is(err, ErrNotOurs) {
			t.Errorf("%q: %v, want free %v", name, err, ok)
		}
	}
}
