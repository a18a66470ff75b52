package worker

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path"
	"testing"

	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/test/must"
)

func TestFlannelIsStale(t *testing.T) {
	own := []ownAddress{{Prefix: netip.MustParsePrefix("10.0.0.1/24")}, {Prefix: netip.MustParsePrefix("fd00::1/64")}}
	for _, c := range []struct {
		notes map[string]string
		stale bool
	}{
		{nil, false},
		{map[string]string{"public-ip": "10.0.0.1", "public-ipv6": "fd00::1"}, false},
		{map[string]string{"public-ip": "10.0.0.2"}, true},
		{map[string]string{"public-ip": "10.0.0.1", "public-ipv6": "fd00::2"}, true},
		{map[string]string{"public-ip": "192.0.2.1", "public-ip-overwrite": "192.0.2.1"}, false},
	} {
		var n node
		n.Annotations = map[string]string{}
		for name, value := range c.notes {
			n.Annotations["flannel.alpha.coreos.com/"+name] = value
		}
		if got := n.flannelIsStale(own); got != c.stale {
			t.Errorf("%v: %v", c.notes, got)
		}
	}
}

func TestFlannelIsRestartedIfItSendsFromAnotherAddress(t *testing.T) {
	const v4, v6 = `"` + flannelPrefix + `public-ip": "10.0.0.1"`, `"` + flannelPrefix + `public-ipv6": "fd00::1"`
	for _, c := range []struct{ annotations, sources, deleted string }{
		{"", "10.0.0.9", ""},
		{v4, "10.0.0.1", ""},
		{v4, "10.0.0.9", "flannel-a"},
		{v4, "10.0.0.9,10.0.0.1", ""}, // a device of an earlier VNI
		{v4 + "," + v6, "10.0.0.1", ""},
		{v4 + "," + v6, "10.0.0.1,fd00::9", "flannel-a"},
		{v4 + `, "` + flannelPrefix + `public-ip-overwrite": "10.0.0.1"`, "10.0.0.9", ""},
	} {
		deleted := ""
		server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.Method == http.MethodDelete:
				deleted += path.Base(r.URL.Path)
			case path.Base(r.URL.Path) == "pods":
				fmt.Fprint(w, `{"items": [{"metadata": {"name": "web"}},
					{"metadata": {"name": "flannel-a", "namespace": "kube-system", "ownerReferences": [{"kind": "DaemonSet", "name": "flannel"}]}}]}`)
			default:
				fmt.Fprintf(w, `{"metadata": {"annotations": {%s}}}`, c.annotations)
			}
		}))
		ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
		api := must.Get(apiclient.New(apiclient.Config{Server: server.URL, CA: ca}))(t)
		err := restartStrayFlannel(t.Context(), api, "w1", parseAddresses(c.sources))
		api.Close()
		if server.Close(); err != nil || deleted != c.deleted {
			t.Errorf("%+v: deleted %q: %v", c, deleted, err)
		}
	}
}
