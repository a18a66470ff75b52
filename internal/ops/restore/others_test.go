package restore

import (
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

// serveAPI answers with the certificate of a new cluster's API server, and returns the port and that cluster's CA.
func serveAPI(t *testing.T, address string) (port int, ca []byte) {
	dir := t.TempDir()
	store := must.Get(pki.New(pki.Config{Dir: dir, Cluster: "prod"}))(t)
	must.Get(store.EnsureCAs())(t)
	must.Get(store.EnsureLeaves(pki.Leaves{Self: pki.Master{Name: "old", Address: address}, ServiceIP: "10.96.0.1"}))(t)
	pair := must.Get(tls.LoadX509KeyPair(filepath.Join(dir, "apiserver.crt"), filepath.Join(dir, "apiserver.key")))(t)
	l := must.Get(tls.Listen("tcp", address+":0", &tls.Config{Certificates: []tls.Certificate{pair}}))(t)
	server := &http.Server{ErrorLog: log.New(io.Discard, "", 0)}
	go server.Serve(l)
	t.Cleanup(func() { server.Close() })
	return l.Addr().(*net.TCPAddr).Port, must.Get(os.ReadFile(filepath.Join(dir, "ca.crt")))(t)
}

// Nothing answers on etcd's port, as behind the firewall that preflight recommends.
func TestAnOldMasterIsFoundByItsAPI(t *testing.T) {
	address := etcdtest.Address(t)
	port, ca := serveAPI(t, address)
	_, otherCA := serveAPI(t, address)
	for name, c := range map[string]struct {
		setting  string
		ca       []byte
		practice bool
		refused  bool
	}{
		"its balancer":                    {"frontDoor", ca, false, true},
		"its API server":                  {"apiServer", ca, false, true},
		"another cluster has its address": {"frontDoor", otherCA, false, false},
		"a practice copy":                 {"frontDoor", ca, true, false},
	} {
		src := sourceOf("prod-1", nil, rendezvous.Secrets{"etc/kubernetes/pki/ca.crt": c.ca})
		src.Manifest.Members = []backup.Member{{Name: "old", PeerURLs: []string{"https://" + address + ":2380"}}}
		src.Files = map[string][]byte{"etc/hactl/cluster.yaml": fmt.Appendf(nil,
			"{apiVersion: hactl/v1alpha1, kind: Cluster, name: prod, masters: [{name: old, address: %s}], %s: {port: %d}}", address, c.setting, port)}
		t.Cleanup(func() { os.RemoveAll(src.unpacked) })
		r := &run{src: src, cluster: config.Default()}
		if c.practice {
			r.cluster = r.cluster.ForPractice()
		}
		if err := r.refuseOldMembers(t.Context()); strings.Contains(fmt.Sprint(err), "API answers on old") != c.refused || !c.refused && err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestADropInCannotLeadAPracticeCopyToTheOriginal(t *testing.T) {
	m := newMachines(t, 1)[0]
	text := must.Get(config.Marshal(m.Cluster.ForPractice()))(t)
	must.WriteFile(t, m.Layout.ConfigFile(), string(text))
	r := &run{session: newSession(Options{Machine: m.Config(nil)}), src: sourceOf("prod-1", nil, nil)}
	if err := r.plan(); strings.Contains(fmt.Sprint(err), "practice") {
		t.Fatal(err)
	}
	must.WriteFile(t, filepath.Join(m.Layout.ConfigDropIns(), "left.yaml"), "etcd: {backup: {to: ['s3://backups/prod']}}")
	if err := r.plan(); !strings.Contains(fmt.Sprint(err), "could reach the real cluster") {
		t.Error(err)
	}
}
