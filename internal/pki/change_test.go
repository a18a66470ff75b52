package pki

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

// install writes the files of a stage.
func install(t *testing.T, s *Store, stage map[string][]byte) {
	t.Helper()
	for name, data := range stage {
		must.WriteFile(t, s.file(name), string(data))
	}
}

func TestChangeServiceAccounts(t *testing.T) {
	s := realStore(t)
	old := must.Get(s.TokenKey())(t)
	stages := must.Get(s.ChangeServiceAccounts())(t)
	for i, stage := range []map[string][]byte{stages.Now, stages.Trust, stages.Issue, stages.Alone} {
		install(t, s, stage)
		if _, err := s.EnsureCAs(); err != nil {
			t.Errorf("stage %d is no whole set: %v", i, err)
		}
		sign, err := s.TokenKey()
		if err != nil || (sign == old) != (i < 2) {
			t.Errorf("stage %d: %q signs, %v", i, sign, err)
		}
		if n := strings.Count(must.ReadFile(t, s.file(saPub)), "BEGIN"); n != []int{1, 2, 2, 1}[i] {
			t.Errorf("stage %d: %d keys verify", i, n)
		}
	}
}

// Certificates are reissued when the new CA signs, not earlier.
func TestChangeCA(t *testing.T) {
	for _, ca := range []struct {
		file string
		want []int // files written in each stage
	}{
		{"etcd/ca", []int{0, 0, 7, 0}}, {"front-proxy-ca", []int{0, 0, 1, 0}},
		// Kubeconfigs for people contain the CA. The API server's certificate comes last, when the
		// old one is dropped.
		{"ca", []int{0, 2, 6, 3}},
	} {
		s, _, conf := master(t)
		stages := must.Get(s.ChangeCA(ca.file))(t)
		for i, stage := range []map[string][]byte{stages.Now, stages.Trust, stages.Issue, stages.Alone} {
			install(t, s, stage)
			if changes := mustEnsure(t, s, conf); len(changes) != ca.want[i] {
				t.Errorf("%s, stage %d: %v, want %d", ca.file, i, changes, ca.want[i])
			}
		}
	}
	if _, err := realStore(t).ChangeCA("ca.crt"); err == nil {
		t.Error("a CA that there is not was changed")
	}
}

// While clients learn the new Kubernetes CA, they still see a certificate from the old one.
func TestTheAPIServerWaitsForItsClients(t *testing.T) {
	s, _ := fullStore(t)
	stages := must.Get(s.ChangeCA(caKubernetes))(t)
	install(t, s, stages.Issue)
	old := must.ReadFile(t, s.file("apiserver.crt"))
	for _, learned := range []bool{false, true, false} {
		leaves := leavesOf("m1")
		leaves.Learned = learned
		must.Get(s.EnsureLeaves(leaves))(t)
		now := must.ReadFile(t, s.file("apiserver.crt"))
		if (now != old) != learned {
			t.Errorf("clients have learned the new CA: %v; issued again: %v", learned, now != old)
		}
		old = now
	}
	if must.ReadFile(t, s.file(SignerFile)) != string(stages.Alone["ca.crt"]) {
		t.Error("the controller manager does not sign by the new CA")
	}
}
