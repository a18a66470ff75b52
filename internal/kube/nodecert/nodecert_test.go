package nodecert

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/test/must"
)

// authority is a CA. All have the same name, like a cluster's old and new one.
type authority struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

func newAuthority(t *testing.T) authority {
	t.Helper()
	key := must.Get(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t)
	a := authority{key: key}
	a.cert = a.sign(t, &x509.Certificate{Subject: pkix.Name{CommonName: "kubernetes-ca"}, IsCA: true, KeyUsage: x509.KeyUsageCertSign}, key)
	return a
}

func (a authority) sign(t *testing.T, template *x509.Certificate, key *ecdsa.PrivateKey) *x509.Certificate {
	t.Helper()
	template.SerialNumber, template.BasicConstraintsValid = big.NewInt(time.Now().UnixNano()), true
	template.NotBefore, template.NotAfter = time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	parent := a.cert
	if parent == nil {
		parent = template
	}
	der := must.Get(x509.CreateCertificate(rand.Reader, template, parent, key.Public(), a.key))(t)
	return must.Get(x509.ParseCertificate(der))(t)
}

// kubelet creates the files of a kubelet whose certificates are signed by a.
func (a authority) kubelet(t *testing.T) (dir string) {
	t.Helper()
	dir = t.TempDir()
	for _, k := range kinds {
		template := &x509.Certificate{Subject: pkix.Name{CommonName: "system:node:w1", Organization: []string{"system:nodes"}}}
		if k.usage == "server auth" {
			template.DNSNames, template.IPAddresses = []string{"w1"}, []net.IP{net.IPv4(127, 0, 0, 1)}
		}
		key := must.Get(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t)
		der := must.Get(x509.MarshalPKCS8PrivateKey(key))(t)
		text := append(encode("CERTIFICATE", a.sign(t, template, key).Raw), encode("PRIVATE KEY", der)...)
		must.Do(t, os.WriteFile(filepath.Join(dir, k.name+"-1.pem"), text, 0o600))
		must.Do(t, os.Symlink(filepath.Join(dir, k.name+"-1.pem"), k.current(dir)))
	}
	return dir
}

func encode(kind string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}

// api signs a request the second time it is read, with the current signer.
func api(t *testing.T, signer *authority) *apiclient.Client {
	t.Helper()
	type request struct {
		Request    []byte `json:"request"`
		SignerName string `json:"signerName"`
	}
	asked := map[string]request{}
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			var sent struct{ Spec request }
			if err := json.NewDecoder(r.Body).Decode(&sent); err != nil {
				t.Error(err)
			}
			name := fmt.Sprintf("csr-%d", len(asked))
			asked[name] = sent.Spec
			fmt.Fprintf(w, `{"metadata": {"name": %q}}`, name)
			return
		}
		name := r.URL.Path[strings.LastIndex(r.URL.Path, "/")+1:]
		block, _ := pem.Decode(asked[name].Request)
		csr, err := x509.ParseCertificateRequest(block.Bytes)
		if err != nil {
			t.Error(err)
			return
		}
		cert := signer.sign(t, &x509.Certificate{Subject: csr.Subject, DNSNames: csr.DNSNames, IPAddresses: csr.IPAddresses}, &ecdsa.PrivateKey{PublicKey: *csr.PublicKey.(*ecdsa.PublicKey)})
		_ = json.NewEncoder(w).Encode(map[string]any{"metadata": map[string]any{"name": name}, "status": map[string]any{
			"certificate": encode("CERTIFICATE", cert.Raw), "conditions": []any{map[string]any{"type": "Approved"}},
		}})
	}))
	t.Cleanup(server.Close)
	c := apiclient.Over(server.Client(), server.URL)
	t.Cleanup(c.Close)
	return c
}

func TestRenew(t *testing.T) {
	before, now := newAuthority(t), newAuthority(t)
	dir, signer := before.kubelet(t), before
	c := api(t, &signer)
	if err := Renew(t.Context(), c, dir, now.cert); err == nil || len(Renewed(dir)) > 0 {
		t.Fatalf("the old CA still signs, and its certificate was taken: %v, %v", Renewed(dir), err)
	}
	signer = now
	for range 2 {
		must.Do(t, Renew(t.Context(), c, dir, now.cert))
	}
	if files, _ := filepath.Glob(filepath.Join(dir, "*.pem")); len(files) != 6 || len(Renewed(dir)) != 2 {
		t.Errorf("want the old files, the new ones and the links to these: %q, %q", files, Renewed(dir))
	}
	for _, k := range kinds {
		pair, err := tls.LoadX509KeyPair(k.current(dir), k.current(dir)) // like the kubelet
		must.Do(t, err)
		if err := pair.Leaf.CheckSignatureFrom(now.cert); err != nil || pair.Leaf.Subject.CommonName != "system:node:w1" {
			t.Errorf("%s: %v, %v", k.name, pair.Leaf.Subject, err)
		}
		if (pair.Leaf.VerifyHostname("w1") == nil) != (k.usage == "server auth") {
			t.Errorf("%s is for %q", k.name, pair.Leaf.DNSNames)
		}
	}
	if err := Renew(t.Context(), c, t.TempDir(), now.cert); err != nil {
		t.Errorf("a kubelet without certificates: %v", err)
	}
}

func TestBehind(t *testing.T) {
	before, now := newAuthority(t), newAuthority(t)
	dir := before.kubelet(t)
	pair := must.Get(tls.LoadX509KeyPair(kinds[1].current(dir), kinds[1].current(dir)))(t)
	kubelet := httptest.NewUnstartedServer(nil)
	kubelet.TLS = &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{pair}}
	kubelet.StartTLS()
	defer kubelet.Close()
	_, port, err := net.SplitHostPort(kubelet.Listener.Addr().String())
	must.Do(t, err)
	masters := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		const node = `{"metadata": {"name": %q}, "status": {"addresses": [{"type": "Hostname", "address": "nobody"}, {"type": "InternalIP", "address": "127.0.0.1"}], "daemonEndpoints": {"kubeletEndpoint": {"Port": %s}}}}`
		fmt.Fprintf(w, `{"items": [`+node+`,`+node+`]}`, "w1", port, "away", "1")
	}))
	defer masters.Close()
	c := apiclient.Over(masters.Client(), masters.URL)
	defer c.Close()
	for _, a := range []struct {
		ca   authority
		want []string
	}{{before, []string{"away (its kubelet is unreachable"}}, {now, []string{"w1 (its kubelet has certificates of the old CA)", "away ("}}} {
		got, err := Behind(t.Context(), c, a.ca.cert)
		if err != nil || len(got) != len(a.want) {
			t.Fatalf("%q, %v; want %q", got, err, a.want)
		}
		for i := range got {
			if !strings.HasPrefix(got[i], a.want[i]) {
				t.Errorf("%q, want %q", got[i], a.want[i])
			}
		}
	}
}
