package reboot

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"reflect"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/desk/identity"
	"github.com/hactl/hactl/internal/desk/remote"
)

var ourCA, theirCA = newCA(), newCA()

func newCA() []byte {
	public, key, _ := ed25519.GenerateKey(nil)
	ca := &x509.Certificate{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	der, err := x509.CreateCertificate(rand.Reader, ca, ca, public, key)
	if err != nil {
		panic(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

func encode(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }

// recordsOf returns what identity.Read gets for its files.
func recordsOf(is identity.Record, master bool) string {
	record, ca := encode(fmt.Sprintf(`{"cluster":%q,"member":%q,"node":%[2]q}`, is.Cluster, is.Name)), encode(string(is.CA))
	if master {
		return record + "\n\n\n" + ca + "\n"
	}
	return "\n\n" + record + "\n" + ca + "\n"
}

func TestAStrangerIsRefused(t *testing.T) {
	for text, c := range map[string]struct {
		host string
		is   identity.Record
		only []string
	}{
		"w2: ssh leads to another machine, which is in no cluster":  {"w2", identity.Record{}, nil},
		"w2: ssh leads to another machine, w1 of cluster prod":      {"w2", identity.Record{Name: "w1", Cluster: "prod", CA: ourCA}, nil},
		"m3: ssh leads to another machine, m3 of cluster test":      {"m3", identity.Record{Name: "m3", Cluster: "test", CA: theirCA}, nil},
		"w1: ssh leads to another machine, with other keys than m1": {"w1", identity.Record{Name: "w1", Cluster: "prod", CA: theirCA}, nil},
		"on m2: ssh leads to another machine, with other keys":      {"m1", identity.Record{Name: "m1", Cluster: "prod", CA: theirCA}, []string{"m1"}},
		"on m3: ssh leads to another machine, with other keys":      {"m3", identity.Record{Name: "m3", Cluster: "prod", CA: theirCA}, []string{"m2"}},
	} {
		story(t, text, func(t *testing.T, w *world) {
			w.boxes[c.host].is = c.is
			if expect(t, w, Options{Command: patch.Command, Machines: c.only}, exitcode.Refused, text, "00000"); len(w.records) > 0 {
				t.Errorf("in maintenance: %v", w.records)
			}
		})
	}
	story(t, "where the last run stopped", func(t *testing.T, w *world) {
		w.records["w1"], w.boxes["w1"].is = ownReason, identity.Record{}
		expect(t, w, patch, exitcode.Refused, "nothing was changed: w1", "00000")
	})
	story(t, "the address has moved since the survey", func(t *testing.T, w *world) {
		w.around = func(_ context.Context, _, what string, _ remote.Command, do func() error) error {
			if what == "end m3" {
				w.boxes["w1"].is.Name = "w2"
			}
			return do()
		}
		expect(t, w, patch, exitcode.Refused, "stopped at w1: ssh leads to another machine", "11100")
	})
}

func TestTheIdentityIsReadFromTheRecords(t *testing.T) {
	m, s := newShell(t)
	s.write(t, "ca.crt", string(ourCA))
	for _, c := range []struct {
		file, text string
		want       identity.Record
	}{
		{layout.BootstrapJournalName, `{"master": "was reset"}`, identity.Record{Name: "", Cluster: "", CA: ourCA}},
		{layout.WorkerJournalName, "{\n\"cluster\": \"prod\",\n\"node\": \"alias\"\n}\n", identity.Record{Name: "alias", Cluster: "prod", CA: ourCA}},
		{layout.BootstrapJournalName, `{"master": "m4", "spare": {}}`, identity.Record{Name: "m4", Cluster: "", CA: ourCA}},
		{layout.EtcdIntentName, `{"cluster": "prod", "member": "m1"}`, identity.Record{Name: "m1", Cluster: "prod", CA: ourCA}},
	} {
		s.write(t, c.file, c.text)
		if err := m.inspect(t.Context(), ""); err != nil || !reflect.DeepEqual(m.identity, c.want) {
			t.Errorf("with %s: %q, %v", c.text, m.identity, err)
		}
	}
}

func TestAnotherClusterThanTheContextsIsNotRebooted(t *testing.T) {
	story(t, "all machines have other keys", func(t *testing.T, w *world) {
		expect(t, w, Options{KnownCA: theirCA}, exitcode.Refused, "other keys than the context", "00000")
	})
	story(t, "they have its keys", func(t *testing.T, w *world) {
		expect(t, w, Options{KnownCA: ourCA}, exitcode.OK, "", "11111")
	})
}
