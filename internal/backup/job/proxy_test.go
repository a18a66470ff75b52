package job

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/must"
)

func TestS3IsReachedThroughTheClustersProxy(t *testing.T) {
	for name, value := range map[string]string{"HTTPS_PROXY": "", "https_proxy": "", "AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "key"} {
		t.Setenv(name, value)
	}
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Write([]byte("<ListBucketResult/>")) }))
	defer proxy.Close()
	c, l := config.DefaultV1(), layout.Layout{Root: t.TempDir()}
	c.Proxy.URL, c.Etcd.Backup.To = proxy.URL, []string{"s3://backups"}
	c.Etcd.Backup.S3 = config.S3{Endpoint: "http://0.0.0.0:1", Region: "here"} // nothing answers there
	if got := Options(c, l).S3.DefaultProxy.URL; got != "" {
		t.Errorf("the administrator's machine uses %s", got)
	}
	must.Do(t, atomicfile.MkdirWrite(l.ConfigFile(), nil, 0o644, 0o755))
	targets, errs := Destinations(c, l)
	if errs[0] != nil {
		t.Fatal(errs[0])
	}
	if _, err := targets[0].List(t.Context()); err != nil {
		t.Error(err)
	}
}
