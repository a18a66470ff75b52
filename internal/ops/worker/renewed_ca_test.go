package worker

import (
	"crypto"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/test/must"
)

// shorten gives the machine certificates with the given times left: one of the cluster's CA, and one for its kubelet as
// the node called name. The masters keep the CA's present certificate, as after hactl cert renew-ca.
func (w *world) shorten(caLeft, kubeletLeft time.Duration, name string) {
	w.Helper()
	ca := must.Get(tls.LoadX509KeyPair(filepath.Join(w.pki, "ca.crt"), filepath.Join(w.pki, "ca.key")))(w.T)
	kubelet := filepath.Join(w.pki, "apiserver-kubelet-client") // see Start
	own := must.Get(tls.LoadX509KeyPair(kubelet+".crt", kubelet+".key"))(w.T)
	own.Leaf.RawSubject, own.Leaf.Subject = nil, pkix.Name{CommonName: "system:node:" + name}
	ca.Leaf.NotAfter, own.Leaf.NotAfter = time.Now().Add(caLeft), time.Now().Add(kubeletLeft)
	for file, cert := range map[string]*x509.Certificate{caFile(w.cfg.Layout): ca.Leaf, kubelet + ".crt": own.Leaf} {
		der := must.Get(x509.CreateCertificate(rand.Reader, cert, ca.Leaf, cert.PublicKey, ca.PrivateKey.(crypto.Signer)))(w.T)
		must.Do(w.T, os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o644))
	}
}

// A token with the CA's new certificate brings that to a node, although Kubernetes still shows the node as ready.
func TestJoinAfterTheCAWasRenewed(t *testing.T) {
	for name, c := range map[string]struct {
		ca, kubelet   time.Duration
		node, refusal string
	}{
		"before it expired":             {time.Hour, time.Hour, "w1", ""},
		"after it expired":              {-time.Minute, -time.Minute, "w1", ""},
		"from an old copy of its disk":  {time.Hour, -time.Minute, "w1", "which is ready: another machine"},
		"with another node's old files": {-time.Minute, -time.Minute, "w2", "which is ready: another machine"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.quick()
			must.Do(w.T, w.join())
			w.shorten(c.ca, c.kubelet, c.node)
			w.cfg.NoWait = true // nobody issues a certificate here
			if err := w.join(); (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
				t.Fatalf("%v, want %q", err, c.refusal)
			}
			have, err := os.ReadFile(caFile(w.cfg.Layout))
			if renewed := string(have) == w.data[joining.KeyCA]; err != nil || renewed != (c.refusal == "") {
				t.Errorf("the node has the new certificate: %v, %v", renewed, err)
			}
		})
	}
}
