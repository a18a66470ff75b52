package nodecert

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	"k8s.io/client-go/util/cert"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/kube/apiclient"
)

// kind is one of a kubelet's two certificates.
type kind struct {
	name   string // part of its files' names
	signer string // the name of Kubernetes' signer
	usage  certificatesv1.KeyUsage
}

var kinds = []kind{
	{"kubelet-client", certificatesv1.KubeAPIServerClientKubeletSignerName, certificatesv1.UsageClientAuth},
	{"kubelet-server", certificatesv1.KubeletServingSignerName, certificatesv1.UsageServerAuth},
}

func (k kind) current(dir string) string { return filepath.Join(dir, k.name+"-current.pem") }

// ours is the middle part of the names of files that Renew creates.
const ours = "-changed-"

// Renew requests, as the node itself, new certificates for those of the kubelet in dir that ca
// has not signed. It skips certificates that the kubelet does not have.
func Renew(ctx context.Context, api *apiclient.Client, dir string, ca *x509.Certificate) error {
	for _, k := range kinds {
		have, err := cert.CertsFromFile(k.current(dir))
		if signed := err == nil && have[0].CheckSignatureFrom(ca) == nil; signed || errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err == nil {
			err = k.renew(ctx, api, dir, have[0], ca)
		}
		if err != nil {
			return fmt.Errorf("renew %s: %w", k.current(dir), err)
		}
	}
	return nil
}

// Bootstrap requests a node's client certificate, as its kubelet would with the token that api has.
func Bootstrap(ctx context.Context, api *apiclient.Client, dir, node string) error {
	subject := pkix.Name{CommonName: "system:node:" + node, Organization: []string{"system:nodes"}}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return kinds[0].renew(ctx, api, dir, &x509.Certificate{Subject: subject}, nil)
}

// Renewed lists the files in use that Renew created.
func Renewed(dir string) (files []string) {
	for _, k := range kinds {
		target, err := os.Readlink(k.current(dir))
		if ok, _ := filepath.Match(k.name+ours+"*", filepath.Base(target)); ok && err == nil {
			files = append(files, filepath.Join(dir, filepath.Base(target)))
		}
	}
	return files
}

// renew gets a certificate like have. If a ca is given, that must have signed it.
func (k kind) renew(ctx context.Context, api *apiclient.Client, dir string, have, ca *x509.Certificate) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{
		Subject: have.Subject, DNSNames: have.DNSNames, IPAddresses: have.IPAddresses,
	}, key)
	if err != nil {
		return err
	}
	text, err := k.signed(ctx, api, der)
	if err != nil {
		return err
	}
	chain, err := cert.ParseCertsPEM(text)
	if err == nil && ca != nil {
		err = chain[0].CheckSignatureFrom(ca)
	}
	if err != nil {
		return fmt.Errorf("the new CA has not signed it yet: %w", err)
	}
	der, err = x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	text = append(text, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})...)
	return k.place(dir, text)
}

// place makes kubelet use the new file after its next start, by changing a link.
func (k kind) place(dir string, text []byte) error {
	file := filepath.Join(dir, k.name+ours+time.Now().UTC().Format("2006-01-02-15-04-05")+".pem")
	if err := atomicfile.Write(file, text, 0o600); err != nil {
		return err
	}
	link := filepath.Join(dir, k.name+ours+"link")
	if err := ondisk.Remove(link); err != nil {
		return err
	}
	if err := os.Symlink(file, link); err != nil {
		return err
	}
	return os.Rename(link, k.current(dir))
}

// signedWithin is how long approving and signing may take; usually it takes a second.
const signedWithin = 30 * time.Second

// signed returns the certificate, in PEM, that the cluster signed for a request.
func (k kind) signed(ctx context.Context, api *apiclient.Client, der []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, signedWithin)
	defer cancel()
	var r certificatesv1.CertificateSigningRequest
	err := api.Create(ctx, apiclient.SigningRequests, certificatesv1.CertificateSigningRequest{
		GenerateName: "csr-",
		Spec: certificatesv1.CertificateSigningRequestSpec{
			Request:    pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der}),
			SignerName: k.signer, Usages: []certificatesv1.KeyUsage{certificatesv1.UsageDigitalSignature, k.usage},
		},
	}, &r)
	for err == nil && len(r.Status.Certificate) == 0 {
		for _, c := range r.Status.Conditions {
			if c.Type != certificatesv1.CertificateApproved {
				return nil, fmt.Errorf("request %s: %s: %s", r.Name, c.Type, c.Message)
			}
		}
		if !sleep.For(ctx, time.Second/2) {
			return nil, fmt.Errorf("request %s is not signed yet: kubectl get csr, on a master", r.Name)
		}
		err = api.Get(ctx, apiclient.SigningRequests, r.Name, &r)
	}
	return r.Status.Certificate, err
}
