package dev

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/must"
)

// prepared returns a directory as the releases left it before the first start: each master may
// create the cluster together with the others.
func prepared(t *testing.T) (*Directory, Config) {
	t.Helper()
	f := &Directory{Dir: t.TempDir(), Info: Info{Format: format, Kube: "v1.36.3", Masters: 3, Network: "127.0.91.0", FrontDoor: "127.0.91.100:6443"}}
	cfg := Config{Dir: f.Dir, Programs: fakePrograms(t), Progress: io.Discard}
	c := f.clusterConfig("")
	for _, name := range f.MasterNames() {
		l := f.Layout(name)
		must.Do(t, errors.Join(l.MkdirAll(), etcddata.WriteIntent(l.State(), l.EtcdData(), etcddata.NewIntent(c.Name, name, etcdconf.Peers(c)))))
	}
	must.Get(f.prepare(t.Context(), f.Hosts(), cfg))(t)
	return f, cfg
}

// shared reads one file of every master, and reports whether all are the same.
func shared(t *testing.T, f *Directory, name string) []byte {
	t.Helper()
	var first []byte
	for i, m := range f.MasterNames() {
		data := must.Get(os.ReadFile(filepath.Join(f.Layout(m).PKI(), name)))(t)
		if i == 0 {
			first = data
		} else if !bytes.Equal(first, data) {
			t.Errorf("%s has another %s than the first master", m, name)
		}
	}
	return first
}

func TestAllMastersShareTheSecrets(t *testing.T) {
	f, cfg := prepared(t)
	gossip, ca := shared(t, f, pki.GossipKeyFile), shared(t, f, "ca.key")
	must.Get(f.prepare(t.Context(), f.Hosts(), cfg))(t)
	if !bytes.Equal(gossip, shared(t, f, pki.GossipKeyFile)) || !bytes.Equal(ca, shared(t, f, "ca.key")) {
		t.Error("a second up made other secrets")
	}
	if _, err := os.Stat(filepath.Join(f.Layout(EndpointHost).PKI(), "ca.key")); err == nil {
		t.Error("the worker's balancer has a secret")
	}
}

// A directory from a version without a gossip key is repaired, and so is one whose first master has
// lost it.
func TestAFolderOfAnOlderReleaseIsRepaired(t *testing.T) {
	f, cfg := prepared(t)
	remove := func(masters ...string) {
		t.Helper()
		for _, m := range masters {
			must.Do(t, os.Remove(filepath.Join(f.Layout(m).PKI(), pki.GossipKeyFile)))
		}
		must.Get(f.prepare(t.Context(), f.Hosts(), cfg))(t)
	}
	remove(f.MasterNames()...)
	made := shared(t, f, pki.GossipKeyFile)
	remove("m1", "m2")
	if !bytes.Equal(made, shared(t, f, pki.GossipKeyFile)) {
		t.Error("the third master's key was not taken")
	}
}

// A drop-in that the user has changed or deleted on one host stays like that. A master that has lost
// its files gets that of the others.
func TestChangedDropInsAreKept(t *testing.T) {
	f, cfg := prepared(t)
	const given, changed = "etcd: {quota: 64Mi}\n", "etcd: {quota: 65Mi}\n"
	file := func(host string) string { return filepath.Join(f.Layout(host).ConfigDropIns(), dropInFile) }
	up := func() {
		t.Helper()
		must.Do(t, f.writeCommon(cfg))
	}
	cfg.DropIn = filepath.Join(t.TempDir(), "drop-in.yaml")
	must.WriteFile(t, cfg.DropIn, given)
	up()
	cfg.DropIn = ""
	must.Do(t, errors.Join(os.WriteFile(file("m2"), []byte(changed), 0o600), os.RemoveAll(f.Layout("m3").Root), os.Remove(file(EndpointHost))))
	up()
	for host, want := range map[string]string{"m1": given, "m2": changed, "m3": given, EndpointHost: ""} {
		if text, err := os.ReadFile(file(host)); string(text) != want || err != nil && want != "" {
			t.Errorf("%s has %q, %v; want %q", host, text, err, want)
		}
	}
}

func TestARefusedDropInReplacesNothing(t *testing.T) {
	f, cfg := prepared(t)
	cfg.DropIn = filepath.Join(t.TempDir(), "mine.yaml")
	up := func(text string) error {
		must.WriteFile(t, cfg.DropIn, text)
		_, err := f.prepare(t.Context(), f.Hosts(), cfg)
		return err
	}
	const good = "etcd: {disable: [standIn]}\n"
	must.Do(t, up(good))
	for _, bad := range []string{"etcd: {disable: [standin]}\n", "etcd: [\n", "apiServer: {extraArgs: {advertise-address: 127.0.91.1}}\n"} {
		if err := up(bad); err == nil || !strings.Contains(err.Error(), "--drop-in") {
			t.Errorf("%q: %v", bad, err)
		}
		if text, err := os.ReadFile(filepath.Join(f.Layout("m1").ConfigDropIns(), dropInFile)); string(text) != good {
			t.Errorf("after %q the drop-in is %q, %v", bad, text, err)
		}
	}
}
