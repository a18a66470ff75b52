package importer

import (
	"fmt"
	"strings"
	"testing"
)

func TestOnlyTheAPIsFrontendIsFollowed(t *testing.T) {
	const (
		api     = "backend api\nserver a 10.0.0.11:6443\nserver b 10.0.0.12:6443\n"
		ingress = "backend ingress\nserver w 10.0.0.21:443\n"
		masters = "masters: - name: a address: 10.0.0.11 - name: b address: 10.0.0.12"
		byName  = "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\ncontrolPlaneEndpoint: api.test:6443\nnetworking: {serviceSubnet: 10.96.0.0/16}\n"
		twoVIPs = "vrrp_instance web { virtual_ipaddress { 10.0.0.20 } }\nvrrp_instance api { virtual_ipaddress { 10.0.0.10 } }\n"
	)
	for name, c := range map[string]struct {
		files      []string
		want, says string // the result after the name; a part of the notes, or of the error
	}{
		"API and ingress on port 443": {[]string{"frontend tls\nbind :443\nuse_backend api if a\ndefault_backend ingress\n" + api + ingress},
			masters + " frontDoor: port: 443 apiServer: port: 6443", "frontend tls with backend ingress, which is not the API's"},
		"API and ingress on port 6443": {[]string{"frontend tls\nbind :6443\nuse_backend ingress if a\ndefault_backend api\n" + ingress + api}, masters, "backend ingress"},
		"two clusters": {[]string{"frontend tls\nbind :6443\nuse_backend api if a\nuse_backend green if b\n" + api + "backend green\nserver a 10.1.0.11:6443\n"},
			"", "which of these is the API's: frontend tls with backend api (line 1), frontend tls with backend green (line 1)?"},
		"only ingress":         {[]string{"listen http\nbind :80\nserver w 10.0.0.21:80\nlisten https\nbind :443\nserver w 10.0.0.21:443\n"}, "", "could be an API server"},
		"other ports":          {[]string{"listen k\nbind :7443\nserver a 10.0.0.11:7443\nserver b 10.0.0.12:7443\n"}, masters + " frontDoor: port: 7443", "check that its servers are the masters"},
		"both families":        {[]string{"frontend k\nbind :6443\ndefault_backend api\n" + api + "server a6 2001:db8::11:6443\nserver b6 2001:db8::12:6443\n"}, masters, "2001:db8::12"},
		"a disabled server":    {[]string{"frontend k\nbind :6443\ndefault_backend api\n" + api + "server c 10.0.0.13:6443 disabled\n"}, masters, "line 7: server c"},
		"the loopback address": {[]string{"frontend k\nbind 127.0.0.1:6443\ndefault_backend api\n" + api}, masters, "127.0.0.1, which no other machine reaches"},
		"two addresses move":   {[]string{twoVIPs}, "frontDoor: host: 10.0.0.20 sans: - 10.0.0.10 virtual: true", "does not say which is the API's"},
		"HAProxy says which": {[]string{twoVIPs, "frontend k\nbind 10.0.0.10:6443\ndefault_backend api\n" + api},
			masters + " frontDoor: host: 10.0.0.10 sans: - 10.0.0.20 virtual: true", "keepalived still moves 10.0.0.10"},
		"the endpoint is a name": {[]string{byName, "frontend k\nbind 10.0.0.10:6443\ndefault_backend api\n" + api, twoVIPs},
			masters + " frontDoor: host: 10.0.0.10 sans: - api.test - 10.0.0.20 virtual: true", "keepalived still moves 10.0.0.10"},
		"a name whose address does not move": {[]string{byName, "frontend k\nbind 10.0.0.9:6443\ndefault_backend api\n" + api, twoVIPs},
			masters + " frontDoor: host: api.test", "does not move the API's address 10.0.0.9"},
		"a file for each address": {strings.SplitN(twoVIPs, "\n", 2), "frontDoor: host: 10.0.0.20 sans: - 10.0.0.10 virtual: true", "does not say which is the API's"},
		"only the ingress's address moves": {[]string{twoVIPs, "frontend k\nbind 10.0.0.9:6443\ndefault_backend api\n" + api},
			masters + " frontDoor: host: 10.0.0.9", "does not move the API's address 10.0.0.9"},
		"keepalived balances the ingress": {[]string{"include more.conf\nvrrp_instance a { virtual_ipaddress { 10.0.0.10 } }\nvirtual_server 10.0.0.10 443 {\nreal_server 10.0.0.21 30443 {}\n}\n"},
			"frontDoor: host: 10.0.0.10 virtual: true", "line 1: include more.conf"},
	} {
		t.Run(name, func(t *testing.T) {
			var i Importer
			var out, said strings.Builder
			var err error
			for n := 0; n < len(c.files) && err == nil; n++ {
				err = i.Add(fmt.Sprint(n), []byte(c.files[n]))
			}
			if err == nil {
				err = i.Print(&out, &said)
			}
			_, got, _ := strings.Cut(out.String(), "name: kubernetes")
			if got = strings.Join(strings.Fields(got), " "); got != c.want || !strings.Contains(fmt.Sprint(&said, err), c.says) {
				t.Errorf("got\n%s\n%s%v\nwant\n%s\n%s", got, &said, err, c.want, c.says)
			}
		})
	}
}
