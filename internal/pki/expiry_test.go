package pki

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/test/must"
)

func TestCerts(t *testing.T) {
	s, clk, conf := master(t)
	confs := []string{filepath.Join(conf, "admin.conf"), filepath.Join(conf, "none.conf")}
	list := func() map[string]Cert {
		t.Helper()
		certs := must.Get(s.Certs(confs...))(t)
		byFile := map[string]Cert{}
		for _, c := range certs {
			rel, _ := filepath.Rel(conf, c.File)
			byFile[rel] = c
		}
		if len(byFile) != len(leafNames)+3+1+1 || len(byFile) != len(certs) {
			t.Fatalf("%d certificates of %d files", len(certs), len(byFile))
		}
		return byFile
	}
	all := list()
	for f, c := range all {
		if c.Status != StatusOK || c.CA != (strings.HasSuffix(f, "ca.crt") || strings.HasSuffix(f, SignerFile)) || c.Problem != "" || c.Usages == nil || c.Names == nil {
			t.Errorf("%s: %+v", f, c)
		}
	}
	peer := all["pki/etcd/peer.crt"]
	if peer.Subject != "CN=m1" || peer.Issuer != "CN=etcd-ca,O=prod" || strings.Join(peer.Usages, ",") != "server,client" ||
		!slices.Contains(peer.Names, "10.0.0.1") || !slices.Contains(peer.Names, "localhost") || peer.Left(start) != leafLifetime {
		t.Errorf("%+v", peer)
	}
	if admin := all["admin.conf"]; admin.Subject != "CN=kubernetes-admin,O=system:masters" {
		t.Errorf("%+v", admin)
	}
	for _, c := range []struct {
		at       time.Duration
		leaf, ca string
	}{
		{-time.Hour, StatusEarly, StatusEarly},
		{leafLifetime - expiring - time.Second, StatusOK, StatusOK},
		{leafLifetime - expiring + time.Second, StatusExpiring, StatusOK},
		{leafLifetime + time.Second, StatusExpired, StatusOK},
		{caLifetime + time.Second, StatusExpired, StatusExpired},
	} {
		clk.t = start.Add(c.at)
		all := list()
		if got := all["pki/hactl/admin.crt"].Status; got != c.leaf {
			t.Errorf("leaf after %s: %s, want %s", c.at, got, c.leaf)
		}
		if got := all["pki/front-proxy-ca.crt"].Status; got != c.ca {
			t.Errorf("CA after %s: %s, want %s", c.at, got, c.ca)
		}
	}
	must.WriteFile(t, s.file("apiserver.crt"), "x")
	must.WriteFile(t, confs[0], "x: [")
	all = list()
	for _, f := range []string{"pki/apiserver.crt", "admin.conf"} {
		if c := all[f]; c.Status != StatusBroken || c.Problem == "" {
			t.Errorf("%s: %+v", f, c)
		}
	}
	empty, _ := newStore(t, filepath.Join(conf, "none"))
	if _, err := empty.Certs(); err == nil {
		t.Error("no error for a folder that is not there")
	}
}

func TestRenew(t *testing.T) {
	s, clk, conf := master(t)
	confs := []string{filepath.Join(conf, "admin.conf"), filepath.Join(conf, "scheduler.conf"), filepath.Join(conf, "none.conf")}
	before := tree(t, conf)
	clk.t = start.Add(2 * leafLifetime) // long expired: the machine was off
	changed := func() []string {
		var files []string
		for f, text := range tree(t, conf) {
			if before[f] != text {
				files = append(files, f)
			}
		}
		return sorted(files)
	}

	dry := must.Get(New(Config{Dir: s.dir, Now: clk.now, DryRun: true}))(t)
	changes, err := dry.Renew(Renewal{Kubeconfigs: confs, NewKeys: true})
	if err != nil || len(changes) != 2*len(leafNames)+1 || len(changed()) > 0 {
		t.Fatalf("dry run: %d %v, changed %v", len(changes), err, changed())
	}
	changes, err = s.Renew(Renewal{Names: []string{"etcd/peer", confs[0]}, Kubeconfigs: confs})
	if want := []string{"admin.conf", "pki/etcd/peer.crt"}; err != nil || len(changes) != 2 || !slices.Equal(changed(), want) {
		t.Fatalf("two: %v, %v, changed %v", changes, err, changed())
	}
	// A program's kubeconfig represents the certificate that it names.
	if changes, err = s.Renew(Renewal{Names: confs[1:2], Kubeconfigs: confs}); err != nil || len(changes) != 1 || changes[0].File != s.file("scheduler.crt") {
		t.Fatalf("the scheduler's: %v, %v", changes, err)
	}
	must.Get(s.Renew(Renewal{Kubeconfigs: confs}))(t)
	// The result is as good as what Ensure would have issued, so nothing is left to do.
	if left, err := s.EnsureLeaves(leavesOf("m1")); err != nil || len(left) > 0 {
		t.Errorf("not as they were: %v, %v", left, err)
	}
	for f := range before {
		if strings.HasSuffix(f, ".key") && slices.Contains(changed(), f) {
			t.Errorf("%s: a new key", f)
		}
	}
	must.Get(s.Renew(Renewal{NewKeys: true}))(t)
	for _, l := range leafNames {
		if !slices.Contains(changed(), "pki/"+l+".key") {
			t.Errorf("%s: no new key", l)
		}
	}
	for _, f := range caFiles() {
		if slices.Contains(changed(), "pki/"+f) {
			t.Errorf("%s was touched", f)
		}
	}
	if left, err := s.EnsureLeaves(leavesOf("m1")); err != nil || len(left) > 0 {
		t.Errorf("not as they were: %v, %v", left, err)
	}
}

// With the configuration, a renewal uses its names, and also creates missing or broken
// certificates.
func TestRenewFollowsTheConfiguration(t *testing.T) {
	s, _ := fullStore(t)
	l := leavesOf("m1")
	l.SANs = []string{"new.example.com"}
	remove(t, s.file("etcd/peer.crt"))
	must.WriteFile(t, s.file("etcd/server.key"), "x")
	status := func() map[string]Cert {
		certs := must.Get(s.Certs())(t)
		must.Do(t, s.MarkOutdated(certs, l))
		byFile := map[string]Cert{}
		for _, c := range certs {
			byFile[c.File] = c
			if want := c.File == s.file("apiserver.crt"); (c.Status == StatusOutdated) != want && c.Status != StatusOK {
				t.Errorf("%s: %s", c.File, c.Status)
			}
		}
		return byFile
	}
	c := status()[s.file("apiserver.crt")]
	if want := "has other names: it lacks new.example.com; it still has k8s.example.com, 192.0.2.7"; c.Status != StatusOutdated || c.Problem != want {
		t.Errorf("%s: %s, want %s", c.Status, c.Problem, want)
	}
	must.Get(s.Renew(Renewal{Names: []string{"apiserver"}, Leaves: &l}))(t)
	if c := status()[s.file("apiserver.crt")]; c.Status != StatusOK || !slices.Contains(c.Names, "new.example.com") {
		t.Errorf("after the renewal: %+v", c)
	}
	must.Get(s.Renew(Renewal{Leaves: &l}))(t)
	if left, err := s.EnsureLeaves(l); err != nil || len(left) > 0 {
		t.Errorf("not as they should be: %v, %v", left, err)
	}
}

func TestRenewRefuses(t *testing.T) {
	cases := []struct {
		name  string
		harm  func(t *testing.T, s *Store)
		names []string
		want  string
		code  int
	}{
		{"no such leaf", func(*testing.T, *Store) {}, []string{"etcd/per"}, "there are: apiserver, ", exitcode.Usage},
		{"a CA", func(*testing.T, *Store) {}, []string{"etcd/ca"}, "no leaf", exitcode.Usage},
		{"a broken leaf", func(t *testing.T, s *Store) { must.WriteFile(t, s.file("apiserver.crt"), "x") }, nil, "no PEM certificate", exitcode.Failed},
		{"a broken key", func(t *testing.T, s *Store) { must.WriteFile(t, s.file("apiserver.key"), "x") }, nil, "no PEM private key", exitcode.Failed},
		{"no CA key", func(t *testing.T, s *Store) { remove(t, s.file("ca.key")) }, nil, "ca.key", exitcode.Refused},
		{"of another cluster", func(t *testing.T, s *Store) {
			o, _ := fullStore(t)
			copyFile(t, o.file("apiserver.crt"), s.file("apiserver.crt"))
		}, nil, "none of the CAs", exitcode.Refused},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			s, _ := fullStore(t)
			c.harm(t, s)
			if _, err := s.Renew(Renewal{Names: c.names}); err == nil || !strings.Contains(err.Error(), c.want) || exitcode.Of(err) != c.code {
				t.Errorf("%v (%d), want %q (%d)", err, exitcode.Of(err), c.want, c.code)
			}
		})
	}
}
