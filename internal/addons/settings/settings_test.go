package settings

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

func TestMain(m *testing.M) { etcdtest.VerifyTestMain(m) }

// Files, by what they enable.
const (
	none  = ""
	dns   = "addons: {dns: {enabled: true}}"
	proxy = "addons: {kube-proxy: {enabled: true}}"
	both  = "addons: {dns: {enabled: true}, kube-proxy: {enabled: true}}"
)

type cluster struct {
	*testing.T
	client  *clientv3.Client
	store   *addons.Store
	members []string
	keep    []string

	mutant *mutant // nil: none
}

func (c *cluster) master(name, file string, own versions) *Settings {
	c.Helper()
	parsed, err := config.Parse("test", fmt.Appendf(nil, "apiVersion: hactl/v1alpha1\nkind: Cluster\nname: c\nmasters: [{name: m1, address: 10.0.0.1}]\n"+
		"kubernetes: {version: %s, clusterCIDR: 10.244.0.0/16}\n%s", own.Kubernetes, file))
	must.Do(c.T, err)
	s := New(Config{Client: c.client, Store: c.store, Master: name, Cluster: parsed, Keep: c.keep})
	s.own, s.members = own, func(context.Context) ([]string, error) { return c.members, nil }
	c.mislead(s)
	return s
}

var (
	base      = versions{"v0.3.0+a", "v1.35.4"}
	newHactl  = versions{"v0.4.0", "v1.35.4"}
	newServer = versions{"v0.3.0+a", "v1.36.3"}
)

// bootstrap runs on a master, after which these add-ons must be enabled.
func (c *cluster) bootstrap(name, file string, own versions, want string) {
	c.Helper()
	must.Get(c.master(name, file, own).Record(c.Context()))(c.T)
	c.enabled(want)
}

func (c *cluster) enabled(want string) {
	c.Helper()
	all := must.Get(c.store.List(c.Context()))(c.T)
	var got []string
	for _, a := range all {
		if a.Wanted() {
			got = append(got, a.Name)
		}
	}
	if strings.Join(got, " ") != want {
		c.Fatalf("enabled: %v, want %s", got, want)
	}
}

func (c *cluster) record(name string) addons.Record {
	c.Helper()
	a, err := c.store.Get(c.Context(), name)
	if errors.Is(err, addons.ErrNotFound) {
		c.Fatalf("%s was not rendered", name)
	}
	must.Do(c.T, err)
	return a.Record
}

// follow is a master's agent, after which these versions must have rendered.
func (c *cluster) follow(name string, own, want versions) {
	c.Helper()
	s := c.master(name, none, own)
	must.Do(c.T, s.Follow(c.Context()))
	st, _, err := s.read(c.Context())
	must.Do(c.T, err)
	objects := must.Get(c.store.Objects(c.Context(), c.record(config.AddonKubeProxy)))(c.T)
	text := must.Get(json.Marshal(objects))(c.T)
	if image := bytes.Contains(text, []byte("kube-proxy:"+want.Kubernetes)); st.Rendered != want || !st.Complete || !image {
		c.Fatalf("rendered with %v (complete: %v, in the image: %v), want %v", st.Rendered, st.Complete, image, want)
	}
}

func (c *cluster) revision() int64 {
	resp := must.Get(c.client.Get(c.Context(), key))(c.T)
	return resp.Header.Revision
}

var stories = map[string]func(*cluster){
	"without add-ons nothing is written": func(c *cluster) {
		before := c.revision()
		c.bootstrap("m1", none, base, "")
		must.Do(c.T, c.master("m2", both, base).Follow(c.Context()))
		if c.revision() != before {
			c.Error("etcd has changed")
		}
	},
	"files differ during a roll-out": func(c *cluster) {
		c.bootstrap("m1", dns, base, "dns")
		c.bootstrap("m2", none, base, "dns") // from before there were add-ons
		c.bootstrap("m2", "addons: {dns: {replicas: 3}}", base, "dns")
		c.bootstrap("m2", dns, base, "dns")
		c.bootstrap("m1", proxy, base, "kube-proxy")
		c.bootstrap("m2", dns, base, "kube-proxy")      // it keeps its file
		c.bootstrap("m2", dns, newServer, "kube-proxy") // which an upgrade has edited
		c.bootstrap("m3", dns, base, "kube-proxy")      // it joins with an old one
		c.bootstrap("m1", both, base, "dns kube-proxy")
		c.bootstrap("m2", proxy, base, "dns kube-proxy") // it catches up
		c.bootstrap("m1", dns, base, "dns")              // it goes back
		c.bootstrap("m1", none, base, "")
	},
	"an override lasts until the setting changes": func(c *cluster) {
		c.bootstrap("m1", dns, base, "dns")
		must.Get(c.master("m2", none, base).Override(c.Context(), "dns", false, func(s *addons.Spec) error { s.Prune = addons.PruneNone; return nil }))(c.T)
		c.bootstrap("m1", both, base, "kube-proxy")
		if r := c.record("dns"); r.Generation != 2 || r.Prune != addons.PruneNone {
			c.Errorf("a generation without --prune none would delete its objects: %+v", r)
		}
		c.bootstrap("m1", proxy, base, "kube-proxy")
		c.bootstrap("m1", both, base, "dns kube-proxy")
	},
	"an override in a cluster without add-ons": func(c *cluster) {
		must.Get(c.master("m1", none, base).Override(c.Context(), "dns", true, nil))(c.T)
		c.bootstrap("m2", none, base, "dns")
	},
	"kube-proxy has the oldest master's version": func(c *cluster) {
		c.bootstrap("m1", proxy, base, "kube-proxy")
		c.follow("m1", newServer, base) // m2 has not reported
		c.follow("m2", base, base)
		c.follow("m2", newServer, newServer)
		c.follow("m1", base, base)
		c.members = []string{"m2"} // m1 has left
		c.follow("m2", newServer, newServer)
		before := c.revision()
		if c.follow("m2", newServer, newServer); c.revision() != before {
			c.Error("it writes although nothing has changed")
		}
	},
	"hactl is upgraded and rolled back": func(c *cluster) {
		c.bootstrap("m1", proxy, base, "kube-proxy")
		c.follow("m2", base, base)
		c.follow("m1", newHactl, base)
		c.follow("m2", newHactl, newHactl)
		c.follow("m1", base, newHactl)
		if _, err := c.master("m1", proxy, base).Override(c.Context(), "dns", true, nil); !errors.Is(err, addons.ErrNewer) {
			c.Errorf("an older hactl overrides: %v", err)
		}
		c.bootstrap("m1", both, base, "kube-proxy")
		c.follow("m2", newHactl, newHactl)
		c.enabled("dns kube-proxy")
		c.follow("m2", base, base)
	},
	"a slow master does not overwrite": func(c *cluster) {
		c.bootstrap("m1", dns, base, "dns")
		slow := c.master("m2", dns, base)
		st, revision, err := slow.read(c.Context())
		must.Do(c.T, err)
		c.bootstrap("m1", proxy, base, "kube-proxy")
		if err := renderAddon(c.Context(), c.store.While(key, revision), "dns", slow.Cluster, st); !errors.Is(err, addons.ErrChanged) {
			c.Errorf("it ends with %v", err)
		}
		c.enabled("kube-proxy")
	},
	"another master finishes for one that died": func(c *cluster) {
		s := c.master("m1", both, base)
		f, err := fileOf(s.Cluster)
		must.Do(c.T, err)
		_, err = s.update(c.Context(), func(st *state) error {
			st.offer("m1", f)
			st.Changed, st.Rendered = false, base
			return nil
		})
		must.Do(c.T, err)
		c.follow("m2", base, base)
		c.enabled("dns kube-proxy")
	},
	"an add-on that cannot be rendered keeps its objects": func(c *cluster) {
		c.bootstrap("m1", dns, base, "dns")
		before := c.record("dns")
		c.bootstrap("m1", "addons: {kube-proxy: {enabled: true}, dns: {enabled: true, patches: [{target: {kind: Pod, name: gone}, patch: 'a: b'}]}}", base, "dns kube-proxy")
		if r := c.record("dns"); r.Digest != before.Digest || !strings.Contains(r.Outdated, "patches[0]") {
			c.Errorf("%+v", r)
		}
	},
	"a damaged state disables nothing": func(c *cluster) {
		c.bootstrap("m1", dns, base, "dns")
		must.Get(c.client.Put(c.Context(), key, "{"))(c.T)
		must.Do(c.T, c.master("m2", none, base).Follow(c.Context()))
		c.bootstrap("m2", none, base, "dns")
	},
	"what is kept is not disabled": func(c *cluster) {
		c.bootstrap("m1", both, base, "dns kube-proxy")
		c.keep = []string{config.AddonKubeProxy}
		for file, want := range map[string]string{none: "kube-proxy dns", dns: "kube-proxy"} {
			s, before := c.master("m1", file, base), c.revision()
			if got, err := s.Disables(c.Context()); err != nil || strings.Join(got, " ") != want {
				c.Errorf("%q disables %v (%v), want %s", file, got, err, want)
			}
			if _, err := s.Record(c.Context()); !errors.Is(err, ErrKept) || c.revision() != before {
				c.Errorf("%q: %v, revision %d after %d", file, err, c.revision(), before)
			}
		}
		c.bootstrap("m1", proxy, base, "kube-proxy")
	},
}

// newCluster returns two masters without add-ons.
func newCluster(t *testing.T, client *clientv3.Client) *cluster {
	store, err := addons.NewStore(client, bytes.Repeat([]byte{1}, 32))
	c := &cluster{T: t, client: client, store: store, members: []string{"m1", "m2"}}
	must.Do(c.T, err)
	must.Get(client.Delete(t.Context(), layout.KeyAddons, clientv3.WithPrefix()))(c.T)
	return c
}

func TestSettings(t *testing.T) {
	client := etcdtest.Shared(t).Client()
	for name, run := range stories {
		t.Run(name, func(t *testing.T) { run(newCluster(t, client)) })
	}
}

func TestAddonsFollowTheEmulatedVersion(t *testing.T) {
	c := config.DefaultV1()
	c.Kubernetes.Emulation = config.Emulating("v1.36.3")
	if got := New(Config{Cluster: c}).own.Kubernetes; got != "v1.36.3" {
		t.Errorf("kube-proxy would be %s", got)
	}
}
