package rotate

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/pki/rotation"
	"github.com/hactl/hactl/test/must"
)

func TestWhenAllKeysAreReplacedAgain(t *testing.T) {
	first := batch{}.continued(7, []string{"a", "b"})
	for name, c := range map[string]struct {
		cluster uint64
		agents  []string
		same    bool
	}{
		"interrupted":           {7, []string{"b", "a"}, true},
		"a master was added":    {7, []string{"a", "b", "c"}, true},
		"a master was lost":     {7, []string{"a"}, false},
		"a master was replaced": {7, []string{"a", "c"}, false},
		"restored":              {8, []string{"a", "b"}, false},
	} {
		if next := first.continued(c.cluster, c.agents); (next.ID == first.ID) != c.same || next.ID == "" {
			t.Errorf("%s: %+v follows %+v", name, next, first)
		}
	}
}

func TestPodsGetTimeToRenewTheirTokens(t *testing.T) {
	for _, c := range []struct {
		atOnce bool
		since  time.Duration
		waits  bool
	}{{false, 50 * time.Minute, true}, {false, 61 * time.Minute, false}, {true, time.Second, false}} {
		k := Options{AtOnce: c.atOnce}.keyOf(t.Context(), master.TokenRotation, nil)
		if left, err := k.renew(t.Context(), nil, rotation.Spec{Used: time.Now().Add(-c.since)}); err != nil || (left != "") != c.waits {
			t.Errorf("%+v: %q, %v", c, left, err)
		}
	}
}

func TestAKeyInAKMSStaysThere(t *testing.T) {
	r := &session{Options: Options{Layout: layout.Layout{Root: t.TempDir()}}, cluster: config.Default()}
	must.Get(master.EnsureSecrets(r.Layout, r.cluster))(t)
	file := kube.EncryptionFile(r.Layout)
	_, _, inKMS, err := kube.ChangeEncryption(must.Get(os.ReadFile(file))(t), "unix:///run/kms.sock")
	begin := r.keyOf(t.Context(), master.EncryptionRotation, nil).begin
	must.Get(begin(r))(t)
	must.Do(t, errors.Join(err, atomicfile.Write(file, inKMS, 0o600)))
	if _, err := begin(r); exitcode.Of(err) != exitcode.Refused {
		t.Errorf("the key moves to a file: %v", err)
	}
}
