package pki

import (
	"bytes"
	"crypto/x509"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func TestKubeconfigsWork(t *testing.T) {
	s := realStore(t)
	conf := t.TempDir()
	mustEnsure(t, s, conf)
	for file, subject := range map[string]string{
		"admin":              "CN=kubernetes-admin,O=system:masters",
		"super-admin":        "CN=kubernetes-super-admin,O=system:masters",
		"scheduler":          "CN=system:kube-scheduler",
		"controller-manager": "CN=system:kube-controller-manager",
	} {
		k := must.Get(ReadKubeconfig(filepath.Join(conf, file+".conf")))(t)
		certs := must.Get(parseCerts(k.Cert))(t)
		key, err := parseKey(k.Key)
		must.Do(t, err)
		pool := x509.NewCertPool()
		pool.AppendCertsFromPEM(k.CA)
		_, err = certs[0].Verify(x509.VerifyOptions{Roots: pool, KeyUsages: clientOnly})
		if err != nil || certs[0].Subject.String() != subject || !matchesKey(certs[0], key) || k.Server != server || k.Cluster != "kubernetes" {
			t.Errorf("%s: %v, %s, fits %v, %s, %s", file, err, certs[0].Subject, matchesKey(certs[0], key), k.Server, k.Cluster)
		}
	}
}

func TestKubeconfigsAreWrittenAgain(t *testing.T) {
	cases := []struct {
		name   string
		harm   func(t *testing.T, s *Store, c *clock, admin string)
		server string
		why    string
		files  int
	}{
		{"gone", func(t *testing.T, _ *Store, _ *clock, admin string) { remove(t, admin) }, server, "missing", 1},
		{"garbage", func(t *testing.T, _ *Store, _ *clock, admin string) { must.WriteFile(t, admin, "a: [") }, server, "unreadable", 1},
		{"empty", func(t *testing.T, _ *Store, _ *clock, admin string) { must.WriteFile(t, admin, "") }, server, "unreadable", 1},
		{"another's", func(t *testing.T, _ *Store, _ *clock, admin string) {
			copyFile(t, filepath.Join(filepath.Dir(admin), "scheduler.conf"), admin)
		}, server, "issued to system:kube-scheduler@prod", 1},
		{"another server", func(*testing.T, *Store, *clock, string) {}, "https://k8s.example.com:443", "its server is " + server, 4},
		{"expired", func(_ *testing.T, _ *Store, c *clock, _ string) { c.t = start.Add(leafLifetime + 1) }, server, "expired", 2},
		{"a new CA beside the old", func(t *testing.T, s *Store, _ *clock, _ string) {
			o, _ := fullStore(t)
			must.WriteFile(t, s.file("ca.crt"), must.ReadFile(t, s.file("ca.crt"))+must.ReadFile(t, o.file("ca.crt")))
		}, server, "it has another CA", 2},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			s, clk, conf := master(t)
			admin := filepath.Join(conf, "admin.conf")
			c.harm(t, s, clk, admin)
			changes, err := s.EnsureKubeconfigs(conf, c.server)
			if err != nil || len(changes) != c.files {
				t.Fatalf("%v, %v; want %d files", changes, err, c.files)
			}
			for _, ch := range changes {
				if !strings.Contains(ch.Why, c.why) {
					t.Errorf("%s: %s, want %s", ch.File, ch.Why, c.why)
				}
			}
			if fi, err := os.Stat(admin); err != nil || fi.Mode().Perm() != 0o600 {
				t.Errorf("%v, %v", fi.Mode(), err)
			}
			if again, err := s.EnsureKubeconfigs(conf, c.server); err != nil || len(again) > 0 {
				t.Errorf("once more: %v, %v", again, err)
			}
		})
	}
}

// client-go reads certificate files again when they change, but not certificates inside a
// kubeconfig. So the programs' kubeconfigs name files, even if an earlier version left the
// certificate inside.
func TestProgramsKubeconfigsNameFiles(t *testing.T) {
	s, _, conf := master(t)
	for _, u := range users {
		path := filepath.Join(conf, u.file+".conf")
		whole := must.Get(ReadKubeconfig(path))(t)
		if _, err := ParseKubeconfig([]byte(must.ReadFile(t, path))); (err != nil) != u.program {
			t.Errorf("%s: holds all that it needs: %v", path, err == nil)
		}
		if !u.program {
			continue
		}
		named := must.ReadFile(t, path)
		embedded := must.Get(whole.Marshal())(t)
		must.WriteFile(t, path, string(embedded))
		changes, err := s.EnsureKubeconfigs(conf, server)
		if err != nil || len(changes) != 1 || !strings.Contains(changes[0].Why, "only read when they start") || must.ReadFile(t, path) != named {
			t.Errorf("%s was not replaced: %v, %v", path, changes, err)
		}
		must.WriteFile(t, path, string(embedded))
		if changes, err := s.Renew(Renewal{Names: []string{path}, Kubeconfigs: []string{path}}); err != nil || len(changes) != 2 || must.ReadFile(t, path) != named {
			t.Errorf("%s was not replaced by a renewal: %v, %v", path, changes, err)
		}
	}
}

func TestReadKubeconfig(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "x.conf")
	k := Kubeconfig{Cluster: "prod", User: "u", Server: server, CAFile: "ca.crt", CertFile: filepath.Join(dir, "u.crt"), Key: []byte("key")}
	data := must.Get(k.Marshal())(t)
	must.WriteFile(t, path, string(data))
	must.WriteFile(t, filepath.Join(dir, "ca.crt"), "ca")
	if _, err := ReadKubeconfig(path); err == nil || !strings.Contains(err.Error(), "u.crt") {
		t.Errorf("without the certificate: %v", err)
	}
	must.WriteFile(t, k.CertFile, "cert")
	want := Kubeconfig{Cluster: "prod", User: "u", Server: server, CA: []byte("ca"), Cert: []byte("cert"), Key: []byte("key")}
	if got, err := ReadKubeconfig(path); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, %v", got, err)
	}
}

func TestKubeconfigServerMustBeAURL(t *testing.T) {
	s, _ := fullStore(t)
	for _, bad := range []string{"", "10.0.0.1:6443", "http://10.0.0.1:6443", "https://", ":"} {
		if _, err := s.EnsureKubeconfigs(t.TempDir(), bad); err == nil {
			t.Errorf("%q: no error", bad)
		}
	}
}

func TestKubeconfigRoundTrip(t *testing.T) {
	want := Kubeconfig{Cluster: "prod", User: "kubernetes-admin", Server: server, CA: []byte("ca"), Cert: []byte("cert"), Key: []byte("key")}
	data := must.Get(want.Marshal())(t)
	if !bytes.Contains(data, []byte("current-context: kubernetes-admin@prod\n")) {
		t.Errorf("%s", data)
	}
	if got, err := ParseKubeconfig(data); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, %v", got, err)
	}
	for _, bad := range []string{"", "x", "[]", strings.Replace(string(data), "server:", "proxy:", 1), strings.Replace(string(data), "user: kubernetes", "user: x", 1),
		strings.Replace(string(data), "client-key-data: ", "client-key-data: '!'#", 1)} {
		if got, err := ParseKubeconfig([]byte(bad)); err == nil {
			t.Errorf("%q: read as %+v", bad, got)
		}
	}
}

func FuzzParseKubeconfig(f *testing.F) {
	good, _ := Kubeconfig{Cluster: "c", User: "u", Server: server, CA: []byte("1"), Cert: []byte("2"), Key: []byte("3")}.Marshal()
	f.Add(good)
	f.Add([]byte("contexts: [{}]"))
	f.Fuzz(func(t *testing.T, data []byte) {
		k, err := ParseKubeconfig(data)
		if err != nil {
			return
		}
		text := must.Get(k.Marshal())(t)
		if again, err := ParseKubeconfig(text); err != nil || !reflect.DeepEqual(again, k) {
			t.Errorf("%+v was written as %+v, %v", k, again, err)
		}
	})
}
