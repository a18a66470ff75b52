package pki

import (
	"crypto/x509/pkix"
)

// Names in the certificates that get their rights from RBAC.
const (
	OrgAdmins     = "kubeadm:cluster-admins" // the administrators' group, with kubeadm's name
	KubeletClient = "kube-apiserver-kubelet-client"
)

// orgSystemMasters has every right, whatever RBAC says.
const orgSystemMasters = "system:masters"

// subject is the current subject for want. Until RBAC is known to give it its rights, it is in
// system:masters, except if somebody else has the CA's key and would have to sign twice, or it can wait.
func (s *Store) subject(want leaf) pkix.Name {
	name := want.subject
	if want.rbac && !s.bound && !HasExternalKey(s.dir, want.ca+".key") && !s.canWait(want) {
		name.Organization = []string{orgSystemMasters}
	}
	return name
}

// canWait reports whether want can do without rights until the bindings exist. The certificate for
// kubelets can, unless a group gives it rights now, as with kubeadm before 1.36. It should: an API server
// that finds a new one closes its connections to kubelets, which would fail a new cluster's first kubectl logs.
func (s *Store) canWait(want leaf) bool {
	if !s.rbac || want.subject.CommonName != KubeletClient {
		return false
	}
	have, err := readCerts(s.file(want.name + ".crt"))
	return err != nil || len(have[0].Subject.Organization) == 0
}
