package pki

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
)

// user is a user for whom every master has a kubeconfig.
type user struct {
	file, name string // the kubeconfig's file name without extension; the user's name
	org        []string
	// program marks programs of this master, whose kubeconfigs refer to the files of the
	// certificate with the same name. People's kubeconfigs are self-contained, and can be copied.
	program bool
}

var users = []user{
	{"admin", "kubernetes-admin", []string{OrgAdmins}, false},
	{"super-admin", "kubernetes-super-admin", []string{orgSystemMasters}, false},
	{"scheduler", "system:kube-scheduler", nil, true},
	{"controller-manager", "system:kube-controller-manager", nil, true},
}

// userOf returns the user of the kubeconfig at path.
func userOf(path string) (user, bool) {
	at := slices.IndexFunc(users, func(u user) bool { return u.file+".conf" == filepath.Base(path) })
	if at < 0 {
		return user{}, false
	}
	return users[at], true
}

// leaf describes u's client certificate.
func (u user) leaf(name string) leaf {
	subject := pkix.Name{CommonName: u.name, Organization: u.org}
	return leaf{name: name, ca: caKubernetes, subject: subject, usages: clientOnly, rbac: slices.Contains(u.org, OrgAdmins)}
}

// KubeconfigNames returns the names of the kubeconfigs that every master has, without extension.
func KubeconfigNames() (names []string) {
	for _, u := range users {
		names = append(names, u.file)
	}
	return names
}

// Kubeconfigs lists the kubeconfigs that every master has in directory.
func Kubeconfigs(directory string) (paths []string) {
	for _, u := range users {
		paths = append(paths, filepath.Join(directory, u.file+".conf"))
	}
	return paths
}

// EnsureKubeconfigs keeps the valid ones of Kubeconfigs(directory), and writes the others with mode
// 0600. server is the URL of the API, such as https://10.245.1.11:6443. Call EnsureLeaves first,
// which creates the files to which the programs' kubeconfigs refer.
func (s *Store) EnsureKubeconfigs(directory, server string) ([]Change, error) {
	if u, err := url.Parse(server); err != nil || u.Scheme != "https" || u.Host == "" {
		return nil, fmt.Errorf("pki: kubeconfigs: server %q: must be an https:// URL", server)
	}
	unlock, err := s.lock()
	if err != nil {
		return nil, err
	}
	defer unlock()
	caFile := s.file(caKubernetes + ".crt")
	caPEM, err := os.ReadFile(caFile)
	if err != nil {
		return nil, broken(caFile, err)
	}
	roots, err := parseCerts(caPEM)
	if err != nil {
		return nil, broken(caFile, err)
	}
	removeLeftovers(directory)
	var changes []Change
	var errs []error
	for _, u := range users {
		path := filepath.Join(directory, u.file+".conf")
		want := Kubeconfig{Cluster: cmp.Or(s.cluster, "kubernetes"), User: u.name, Server: server}
		if u.program {
			want = s.naming(want, u)
		} else {
			want.CA = caPEM
		}
		why := s.kubeconfigReissueReason(path, want, u.leaf(path), roots)
		if why == "" {
			errs = append(errs, tighten(path, 0o600))
			continue
		}
		if err := s.writeKubeconfig(path, want, u, nil); err != nil {
			errs = append(errs, fmt.Errorf("write %s (%s): %w", path, why, err))
			continue
		}
		changes = append(changes, Change{path, why})
	}
	return changes, errors.Join(errs...)
}

// naming returns k with references to the files of u's certificate instead of their content.
func (s *Store) naming(k Kubeconfig, u user) Kubeconfig {
	k.CA, k.Cert, k.Key = nil, nil, nil
	k.CAFile, k.CertFile, k.KeyFile = s.file(caKubernetes+".crt"), s.file(u.file+".crt"), s.file(u.file+".key")
	return k
}

// writeKubeconfig writes want. Unless it refers to files, it gets a new certificate, and a new
// key if key is nil.
func (s *Store) writeKubeconfig(path string, want Kubeconfig, u user, key crypto.Signer) error {
	if want.CertFile == "" {
		ca, err := s.authority(caKubernetes)
		if err != nil {
			return err
		}
		spec := u.leaf(u.file + ".conf")
		if ca.key == nil {
			key, err = s.pendingKey(spec)
		} else if key == nil {
			key, err = newKey()
		}
		if err != nil {
			return err
		}
		if want.Cert, err = s.certify(ca, spec, key, s.usableKubeconfig(path, spec)); err != nil {
			return err
		}
		defer s.removeRequest(spec)
		if want.Key, err = encodeKey(key); err != nil {
			return err
		}
	}
	data, err := want.Marshal()
	if err != nil {
		return err
	}
	return s.write(path, data, 0o600)
}

// pendingKey returns the key for a kubeconfig that has not been written yet, which is stored next to
// its request.
func (s *Store) pendingKey(want leaf) (crypto.Signer, error) {
	file := s.file(RequestsDir + "/" + request(want.name) + ".key")
	key, err := readKey(file)
	if err == nil {
		return key, nil
	}
	return s.createKey(file)
}

// usableKubeconfig reports whether the kubeconfig at path still works, even if it is due.
func (s *Store) usableKubeconfig(path string, want leaf) bool {
	k, err := ReadKubeconfig(path)
	if err != nil {
		return false
	}
	certs, err := parseCerts(k.Cert)
	roots, rerr := readCerts(s.file(want.ca + ".crt"))
	return err == nil && rerr == nil && s.statusOf(certs[0]) != StatusExpired && s.specMismatch(want, certs[0], roots) == ""
}

func (s *Store) kubeconfigReissueReason(path string, want Kubeconfig, spec leaf, roots []*x509.Certificate) string {
	data, err := os.ReadFile(path)
	if err != nil {
		return plain(err)
	}
	have, err := parseKubeconfig(data)
	if err != nil {
		return plain(err)
	}
	switch {
	case have.Server != want.Server:
		return "its server is " + have.Server
	case have.User != want.User || have.Cluster != want.Cluster:
		return "issued to " + have.User + "@" + have.Cluster
	case have.CAFile != want.CAFile || have.CertFile != want.CertFile || have.KeyFile != want.KeyFile:
		if want.CertFile != "" && have.CertFile == "" {
			return "it contains its certificate, which components only read when they start"
		}
		return "its certificates are in other files"
	case want.CertFile != "":
		return "" // EnsureLeaves maintains them
	case !bytes.Equal(have.CA, want.CA):
		return "it has another CA"
	}
	return s.pairReissueReason(spec, Pair{have.Cert, have.Key}, roots)
}
