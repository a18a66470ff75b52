package pki

import (
	"crypto/x509/pkix"
	"slices"
	"testing"

	"github.com/hactl/hactl/test/must"
)

// Clients whose permissions come from RBAC are in system:masters until the bindings are known to
// work, and again when RBAC is no longer used.
func TestRightsComeFromTheBindings(t *testing.T) {
	s, _, conf := master(t)
	for _, c := range []struct {
		bound          bool
		admin, kubelet string
	}{
		{false, "CN=kubernetes-admin,O=system:masters", "CN=kube-apiserver-kubelet-client,O=system:masters"},
		{true, "CN=kubernetes-admin,O=kubeadm:cluster-admins", "CN=kube-apiserver-kubelet-client"},
		{false, "CN=kubernetes-admin,O=system:masters", "CN=kube-apiserver-kubelet-client,O=system:masters"},
	} {
		s.bound = c.bound
		mustEnsure(t, s, conf)
		certs := must.Get(s.Certs(conf+"/admin.conf", conf+"/super-admin.conf"))(t)
		subjects := map[string]string{}
		for _, ct := range certs {
			subjects[ct.File] = ct.Subject
		}
		for file, want := range map[string]string{
			conf + "/admin.conf": c.admin, s.file("apiserver-kubelet-client.crt"): c.kubelet,
			conf + "/super-admin.conf": "CN=kubernetes-super-admin,O=system:masters",
		} {
			if subjects[file] != want {
				t.Errorf("bound %v: %s is made out to %s, want %s", c.bound, file, subjects[file], want)
			}
		}
		if changes, err := s.EnsureKubeconfigs(conf, server); err != nil || len(changes) > 0 {
			t.Errorf("bound %v: once more: %v, %v", c.bound, changes, err)
		}
	}
}

// kubeadm before 1.36 gives its API servers their rights at the kubelets through a group, and binds no role
// to their name. From 1.36 on it does the opposite.
func TestAnAdoptedAPIServerKeepsItsRightsAtTheKubelets(t *testing.T) {
	for _, c := range []struct{ kubeadms, want []string }{{[]string{"kubeadm:cluster-admins"}, []string{orgSystemMasters}}, {nil, nil}} {
		s, _, conf := master(t)
		s.rbac = true
		own := leaf{name: "apiserver-kubelet-client", ca: caKubernetes, usages: clientOnly, subject: pkix.Name{CommonName: KubeletClient, Organization: c.kubeadms}}
		must.Get(s.ensureLeaf(own, true))(t)
		mustEnsure(t, s, conf)
		if certs, err := readCerts(s.file(own.name + ".crt")); err != nil {
			t.Fatal(err)
		} else if got := certs[0].Subject.Organization; !slices.Equal(got, c.want) {
			t.Errorf("a certificate with the groups %q is replaced by one with %q, want %q", c.kubeadms, got, c.want)
		}
	}
}
