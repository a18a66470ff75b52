package joining

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/lenienttest"
	"github.com/hactl/hactl/test/must"
)

func ca(tb testing.TB) []byte {
	tb.Helper()
	dir := tb.TempDir()
	store := must.Get(pki.New(pki.Config{Dir: dir, Cluster: "prod"}))(tb)
	must.Get(store.EnsureCAs())(tb)
	return must.Get(os.ReadFile(filepath.Join(dir, "ca.crt")))(tb)
}

func ticket(tb testing.TB) Ticket {
	return Ticket{
		Cluster: "prod", Token: "abcdef.0123456789abcdef", Until: time.Unix(1800000000, 0).UTC(),
		Servers: []string{"k8s.example.com:6443", "[fd00::1]:6443"}, CA: ca(tb),
	}
}

func TestTicket(t *testing.T) {
	want := ticket(t)
	want.CA = append(want.CA, ca(t)...) // two, while a CA is being replaced
	text := want.String()
	for name, given := range lenienttest.Files(text) {
		if got, err := ParseTicket(string(given)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
	if strings.Contains(text, "abcdef.0123") || strings.ContainsAny(text, " '\"$&+/") {
		t.Errorf("it cannot be pasted: %s", text)
	}
}

func TestTicketThatIsNone(t *testing.T) {
	good := ticket(t)
	text := good.String()
	noCA, noServer, noToken := good, good, good
	noCA.CA, noServer.Servers, noToken.Token = nil, nil, "abcdef"
	for words, given := range map[string]string{
		"empty": " \n", "begin with": "hello", "is for masters": pki.NewToken(time.Time{}), "cut short or mistyped": text[:len(text)-1],
		"checksum": strings.Replace(text, ".eyJ", ".eyK", 1), "certificate": noCA.String(), "it has no": noServer.String(), "server": noToken.String(),
	} {
		_, err := ParseTicket(given)
		if !errors.Is(err, ErrTicket) || !strings.Contains(err.Error(), words) {
			t.Errorf("%.40q: %v, want %q", given, err, words)
		}
	}
}

func FuzzParseTicket(f *testing.F) {
	good := ticket(f)
	f.Add(good.String())
	f.Add(TicketPrefix + "e30K." + ticketSum("e30K"))
	f.Fuzz(func(t *testing.T, text string) {
		got, err := ParseTicket(text)
		if err != nil {
			return
		}
		if again, err := ParseTicket(got.String()); err != nil || !reflect.DeepEqual(again, got) {
			t.Errorf("read again: %+v, %v, was %+v", again, err, got)
		}
	})
}

func TestDiscoveryFile(t *testing.T) {
	g := ticket(t)
	whole, named := g.Kubeconfig(g.Servers[1], ""), g.Kubeconfig("127.0.0.1:6443", "/etc/kubernetes/pki/ca.crt")
	for _, want := range []string{"server: https://[fd00::1]:6443\n", "certificate-authority-data: LS0t", "token: abcdef.0123456789abcdef\n"} {
		if !bytes.Contains(whole, []byte(want)) {
			t.Errorf("no %q in\n%s", want, whole)
		}
	}
	if !bytes.Contains(named, []byte(`certificate-authority: "/etc/kubernetes/pki/ca.crt"`)) {
		t.Errorf("it names no file:\n%s", named)
	}
}
