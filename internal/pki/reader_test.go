package pki

import (
	"bytes"
	"errors"
	"reflect"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func TestAPodsCertificateIsKeptUntilItIsDue(t *testing.T) {
	s, clock := fullStore(t)
	renewed := func(have Pair) (Pair, bool) {
		t.Helper()
		got := must.Get(s.RenewServer("collector.example", have))(t)
		return got, !reflect.DeepEqual(got, have)
	}
	first, _ := renewed(Pair{})
	if _, again := renewed(first); again {
		t.Error("a new certificate is replaced")
	}

	other, _ := fullStore(t)
	foreign, err := other.RenewServer("collector.example", Pair{})
	reader, readerErr := s.RenewReader("collector.example", Pair{})
	must.Do(t, errors.Join(err, readerErr))
	for what, have := range map[string]Pair{
		"another CA's": foreign, "a client's": reader, "with another key": {first.Cert, reader.Key}, "cut off": {first.Cert[:100], first.Key},
	} {
		if _, again := renewed(have); !again {
			t.Errorf("a certificate is kept: %s", what)
		}
	}

	// During a rotation both CAs are trusted, and the new one signs.
	must.WriteFile(t, other.file("ca.crt"), must.ReadFile(t, other.file("ca.crt"))+must.ReadFile(t, s.file("ca.crt")))
	if got, err := other.RenewServer("collector.example", first); err != nil || bytes.Equal(got.Cert, first.Cert) {
		t.Errorf("the former CA's certificate is kept: %v", err)
	}

	must.WriteFile(t, s.file("ca.key"), externalKeyText)
	if _, again := renewed(first); again {
		t.Error("without the CA's key, a valid certificate is replaced")
	}
	clock.t = clock.t.Add(leafLifetime - DefaultRenewBefore + 1)
	if _, err := s.RenewServer("collector.example", first); !errors.Is(err, errExternalKey) {
		t.Errorf("a due certificate without the CA's key: %v", err)
	}
}
