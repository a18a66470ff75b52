package plan

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
)

func TestTheProxyOfTheAPIServers(t *testing.T) {
	const login = "HTTPS_PROXY=http://me:s3cret@proxy:3128"
	for _, c := range []struct {
		masters []string // the variables of each, separated by semicolons
		flag    string
		want    string
	}{
		{masters: []string{""}, want: "{ []  false} [] []"},
		{masters: []string{"http_proxy=http://proxy:3128"}, want: "{ []  false} [] []"},
		{masters: []string{"https_proxy=http://proxy:3128;no_proxy=*"}, want: "{ []  false} [] []"},
		{masters: []string{"https_proxy=http://other:1;HTTPS_PROXY=http://proxy:3128/"}, want: "{http://proxy:3128 []  true}"},
		{masters: []string{"https_proxy=proxy"}, want: "{http://proxy:80 []  true}"},
		{masters: []string{"https_proxy=https://[2001:db8::1]"}, want: "{https://[2001:db8::1]:443 []  true}"},
		{masters: []string{"", "https_proxy=p:1;no_proxy=b.test, 10.0.0.0/8,", "https_proxy=http://p:1;NO_PROXY=a.test,b.test"}, want: "{http://p:1 [10.0.0.0/8 a.test b.test]  true}"},
		{masters: []string{"https_proxy=p:1;no_proxy=10.*"}, want: `lacks "10.*"`},
		{masters: []string{"https_proxy=p:1", "https_proxy=p:2"}, want: "differ in HTTPS_PROXY"},
		{masters: []string{"https_proxy=socks5://p:1"}, want: "{ []  false} [The API servers no longer use"},
		{masters: []string{login}, want: "{ []  false} [The API servers no longer use"},
		{masters: []string{login}, flag: "audit-webhook-config-file", want: "[] [{the API servers may need"},
	} {
		var masters []master
		for _, variables := range c.masters {
			var pod Pod
			pod.Spec.Containers = make([]container, 1)
			for v := range strings.FieldsFuncSeq(variables, func(r rune) bool { return r == ';' }) {
				name, value, _ := strings.Cut(v, "=")
				pod.Spec.Containers[0].Env = append(pod.Spec.Containers[0].Env, struct{ Name, Value string }{name, value})
			}
			if what := pod.podDependencies(); what != nil {
				t.Errorf("%s: %s", variables, what)
			}
			masters = append(masters, master{APIServer: pod})
		}
		p := Plan{Cluster: config.Default()}
		p.Cluster.APIServer.ExtraArgs = map[string]string{c.flag: "/file"}
		p.proxy(masters)
		if got := fmt.Sprint(p.Cluster.Proxy, p.Differences, p.Refusals); !strings.Contains(got, c.want) || strings.Contains(got, "s3cret") {
			t.Errorf("%q: got %s, want %s", c.masters, got, c.want)
		}
	}
}
