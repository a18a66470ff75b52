package keys

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/test/must"
)

// newIssuer returns the certificates of m1 in a separate directory.
func newIssuer(t *testing.T, l layout.Layout) (*Certificates, *pki.Store, *[]event.Event) {
	t.Helper()
	c := config.Default()
	c.Name, c.Masters = "prod", []config.Master{{Name: "m1", Address: "10.0.0.1"}}
	store := must.Get(pki.New(pki.Config{Dir: l.PKI(), Cluster: c.Name}))(t)
	must.Get(store.EnsureCAs())(t)
	host := must.Get(master.New(c, "m1", l, master.Binaries{}))(t)
	var events []event.Event
	return NewCertificates(host, func(e event.Event) { events = append(events, e) }, logging.Discard(), prometheus.NewRegistry()), store, &events
}

func worst(t *testing.T, s *pki.Store) (status string, left time.Duration) {
	t.Helper()
	certs := must.Get(s.Certs())(t)
	status, left = pki.StatusOK, 1<<62
	for _, c := range certs {
		if c.Status != pki.StatusOK {
			status = c.Status
		}
		left = min(left, c.Left(time.Now()))
	}
	return status, left
}

// In three years without a restart, no certificate gets close to its expiry.
func TestARunningMasterRenewsItsCertificates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, store, events := newIssuer(t, layout.Layout{Root: t.TempDir()})
		c.Ensure()
		first := len(*events)
		c.every = 24 * time.Hour
		go func() { _ = c.Run(t.Context()) }()
		for range 3 * 12 {
			time.Sleep(30 * 24 * time.Hour)
			synctest.Wait()
			if status, left := worst(t, store); status != pki.StatusOK || left < 59*24*time.Hour {
				t.Fatalf("%s: %s, %s left", time.Now(), status, left)
			}
		}
		if n := len(*events); first == 0 || n <= first {
			t.Errorf("%d events at the start, %d in the end", first, n)
		}
	})
}

// The machine was off for two years.
func TestExpiredCertificatesAreIssuedAtTheStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, store, _ := newIssuer(t, layout.Layout{Root: t.TempDir()})
		c.Ensure()
		time.Sleep(2 * 365 * 24 * time.Hour)
		if status, _ := worst(t, store); status != pki.StatusExpired {
			t.Fatalf("they are %s", status)
		}
		c.Ensure()
		if status, _ := worst(t, store); status != pki.StatusOK {
			t.Errorf("they are %s", status)
		}
	})
}

// A master that cannot renew certificates reports it while they are still valid.
func TestCertificatesThatCannotBeRenewedAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, store, _ := newIssuer(t, layout.Layout{Root: t.TempDir()})
		c.Ensure()
		must.Do(t, c.Check(t.Context()))
		issue := c.issue
		time.Sleep(306 * 24 * time.Hour)
		c.issue = func() ([]pki.Change, error) {
			return nil, exitcode.Errorf(exitcode.Refused, "ca.key is missing").WithHint("copy it")
		}
		c.Ensure()
		if status, _ := worst(t, store); status != pki.StatusOK || !strings.HasSuffix(fmt.Sprint(c.Check(t.Context())), "ca.key is missing; copy it") {
			t.Errorf("they are %s, and told is %v", status, c.Check(t.Context()))
		}
		c.issue = issue
		go func() { _ = c.Run(t.Context()) }()
		time.Sleep(59 * time.Second)
		early := c.Check(t.Context())
		time.Sleep(2 * time.Second)
		if err := c.Check(t.Context()); early == nil || err != nil {
			t.Errorf("%v, and then %v; want it to work again after a minute", early, err)
		}
	})
}

// A master's address has changed, but its agent still runs with the old one.
func TestCertificatesForANewAddressStay(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	c, _, events := newIssuer(t, l)
	c.Ensure()
	moved := config.Default()
	moved.Name, moved.Masters = "prod", []config.Master{{Name: "m1", Address: "10.0.0.2"}}
	must.Do(t, atomicfile.MkdirWrite(l.ConfigFile(), must.Get(config.Marshal(moved))(t), 0o644, 0o755))
	host := must.Get(master.New(moved, "m1", l, master.Binaries{}))(t)
	if changes, err := host.EnsureCertificates(false); err != nil || len(changes) == 0 {
		t.Fatalf("%v, %v: want certificates for the new address", changes, err)
	}
	before := len(*events)
	c.Ensure()
	if again := (*events)[before:]; len(again) > 0 {
		t.Errorf("issued for the old address again: %v", again)
	}
}
