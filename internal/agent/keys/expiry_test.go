package keys

import (
	"maps"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/must"
)

// The old CA counts until its rotation has ended, and a damaged file hides no other CA.
func TestCAExpiryFollowsARotation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const year = 365 * 24 * time.Hour
		l := layout.Layout{Root: t.TempDir()}
		_, store, _ := newIssuer(t, l)
		registry := prometheus.NewRegistry()
		RegisterCAExpiry(registry, store)
		check := func(when string, etcdCA []byte, want map[string]int) {
			t.Helper()
			must.Do(t, os.WriteFile(filepath.Join(l.PKI(), "etcd/ca.crt"), etcdCA, 0o600))
			families, err := registry.Gather()
			if err != nil || len(families) != 1 {
				t.Fatalf("%s: %v, %v", when, families, err)
			}
			years := map[string]int{}
			for _, m := range families[0].GetMetric() {
				years[m.GetLabel()[0].GetValue()] = int(time.Until(time.Unix(int64(m.GetGauge().GetValue()), 0)).Round(year) / year)
			}
			if !maps.Equal(years, want) {
				t.Errorf("%s: years left: %v, want %v", when, years, want)
			}
		}
		time.Sleep(9 * year)
		stages := must.Get(store.ChangeCA("etcd/ca"))(t)
		check("during the rotation", stages.Issue["etcd/ca.crt"], map[string]int{"kubernetes": 1, "etcd": 1, "front-proxy": 1})
		check("after it", stages.Alone["etcd/ca.crt"], map[string]int{"kubernetes": 1, "etcd": 10, "front-proxy": 1})
		check("damaged", []byte("x"), map[string]int{"kubernetes": 1, "front-proxy": 1})
	})
}
