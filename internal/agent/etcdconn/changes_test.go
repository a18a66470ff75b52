package etcdconn

import (
	"context"
	"testing"
	"time"

	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// A watched record is read when it was written, when a change may have been missed, and now and
// then.
func TestNews(t *testing.T) {
	etcd := etcdtest.Start(t, 1, etcdtest.Options{})
	client := etcd.Client()
	n := &Changes{Client: client, Prefix: "/folder/"}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- n.Run(ctx) }()
	defer func() {
		cancel()
		<-ended
	}()
	now := time.Now()
	changed := func(what string) {
		t.Helper()
		testwait.Until(t, what, time.Minute, func() bool { return n.changed.Load() })
		if !n.Due(now) {
			t.Errorf("%s is not read", what)
		}
	}
	changed("what was written before the watch")
	if n.Due(now) {
		t.Error("read though nothing was written")
	}
	must.Get(client.Put(ctx, "/folder/a", "b"))(t)
	changed("what was written")
	must.Get(client.Put(ctx, "/other", "b"))(t)
	if n.Due(now) {
		t.Error("read for what was written elsewhere")
	}
	if now = now.Add(maxSilence); !n.Due(now) {
		t.Error("no news is believed for ever")
	}
	if n.ReadAgain(); !n.Due(now) {
		t.Error("who could not read does not try again")
	}
	if n = nil; !n.Due(now) {
		t.Error("without a watch it is not read")
	}
}
