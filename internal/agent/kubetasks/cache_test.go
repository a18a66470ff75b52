package kubetasks

import (
	"crypto/x509"
	"encoding/pem"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/must"
)

func TestACacheIsComparedWithEtcd(t *testing.T) {
	for name, tt := range map[string]struct {
		cached, stored func(second int64) int64
		stale, ahead   bool
	}{
		"it follows, half a minute late": {func(s int64) int64 { return s }, func(s int64) int64 { return s + 30 }, false, false},
		"nothing is written":             {func(int64) int64 { return 7 }, func(int64) int64 { return 7 }, false, false},
		"it has stopped":                 {func(int64) int64 { return 7 }, func(s int64) int64 { return s + 7 }, true, false},
		"it is of a discarded recovery":  {func(int64) int64 { return 1 << 50 }, func(s int64) int64 { return s }, true, true},
	} {
		var j cacheJudge
		why, ahead := "", false
		for s := int64(0); s < 600; s += 10 {
			why, ahead = j.judge(tt.cached(s), tt.stored(s), time.Unix(1+s, 0))
		}
		if (why != "") != tt.stale || ahead != tt.ahead {
			t.Errorf("%s: %q, ahead %v", name, why, ahead)
		}
	}
}

func TestTheCacheCheckKeepsItsClientUntilTheCredentialsChange(t *testing.T) {
	server := httptest.NewTLSServer(nil) // for its certificate
	defer server.Close()
	key := must.Get(x509.MarshalPKCS8PrivateKey(server.TLS.Certificates[0].PrivateKey))(t)
	cert := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	k := pki.Kubeconfig{Server: server.URL, CA: cert, Cert: cert, Key: pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})}
	k.Cluster, k.User = "prod", "admin"
	c := &CacheCheck{Env: part.Env{Cluster: &config.Cluster{}, Self: config.Master{Address: "127.0.0.1"}, Layout: layout.Layout{Root: t.TempDir()}}}
	for i, renewed := range []bool{true, false, true, false} {
		if renewed {
			must.Do(t, atomicfile.MkdirWrite(c.Layout.Kubeconfig("super-admin"), must.Get(k.Marshal())(t), 0o600, 0o700))
		}
		before := c.api
		if err := c.connect(); err != nil || (c.api != before) != renewed {
			t.Errorf("check %d: a new client: %v, want %v; %v", i, c.api != before, renewed, err)
		}
	}
}
