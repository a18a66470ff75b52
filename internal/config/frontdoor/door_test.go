package frontdoor

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/must"
)

// What kubeadm's guide to highly available clusters has, with some lines that people add.
const (
	haproxyFile = `global
    log stdout format raw local0
    daemon

defaults
    mode http
    timeout connect 5s

listen stats
    bind *:9000
    stats enable

frontend web
    bind *:443
    default_backend ingress

frontend "apiserver"
    bind *:8443 # clients come here
    mode tcp
    tcp-request connection reject if !office
    default_backend apiserverbackend

backend ingress
    server w1 10.0.0.21:443 check

backend apiserverbackend
    option httpchk
    http-check connect ssl
    balance roundrobin
    server CP-1.example.com 10.0.0.11:6443 check verify none
    server cp-2 10.0.0.12:6443 check verify none
    server cp-3 cp-3.example.com:6443 check verify none
`
	keepalivedFile = `! Configuration File for keepalived
global_defs {
    router_id LVS_DEVEL
}
vrrp_script check_apiserver {
  script "/etc/keepalived/check_apiserver.sh"
}
vrrp_instance VI_1 {
    state MASTER
    interface eth0
    authentication {
        auth_pass 42
    }
    virtual_ipaddress {
        10.0.0.10/24 dev eth0
        2001:db8::10 # clients with IPv6
        $SPARE
    }
    track_script {
        check_apiserver
    }
}
`
	ipvsFile = `virtual_server 10.0.0.10 6443 {
    lb_algo rr
    protocol TCP
    real_server 10.0.0.11 6443
    {
        TCP_CHECK { connect_timeout 3 }
    }
    real_server 10.0.0.12 6443 { weight 1 }
}
vrrp_instance VI_1 { virtual_ipaddress { 10.0.0.10 } }
`
)

// brief applies the files to the default cluster, and returns its configuration without defaults,
// in one line.
func brief(t *testing.T, files ...string) string {
	t.Helper()
	c := config.Default()
	c.Name = "x"
	for _, f := range files {
		d := must.Get(Read([]byte(f)))(t)
		d.ApplyTo(c)
	}
	text := must.Get(config.Brief(c))(t)
	_, rest, _ := strings.Cut(string(text), "name: x")
	return strings.Join(strings.Fields(rest), " ")
}

func TestRead(t *testing.T) {
	const (
		two   = "masters: - name: m1 address: 10.0.0.11 - name: m2 address: 10.0.0.12 "
		three = `masters: - name: cp-1 address: 10.0.0.11 - name: cp-2 address: 10.0.0.12 - name: cp-3 address: "" `
		moves = "frontDoor: host: 10.0.0.10 "
	)
	for name, c := range map[string]struct {
		files []string
		want  string
	}{
		"haproxy":           {[]string{haproxyFile}, three + "frontDoor: port: 8443 apiServer: port: 6443"},
		"keepalived":        {[]string{keepalivedFile}, moves + "sans: - 2001:db8::10 virtual: true"},
		"both":              {[]string{haproxyFile, keepalivedFile}, three + moves + "port: 8443 sans: - 2001:db8::10 virtual: true apiServer: port: 6443"},
		"both, other order": {[]string{keepalivedFile, haproxyFile}, three + moves + "port: 8443 sans: - 2001:db8::10 virtual: true apiServer: port: 6443"},
		"keepalived alone":  {[]string{ipvsFile}, two + moves + "virtual: true"},
		"a listen section": {[]string{"listen kube 10.0.0.10:6443\nserver a ipv4@10.0.0.11:6443\nserver b [2001:db8::12]:6443\n"},
			"masters: - name: a address: 10.0.0.11 - name: b address: 2001:db8::12 " + strings.TrimSpace(moves)},
		"a master's own address": {[]string{"listen kube\nbind 10.0.0.11:7000,10.0.0.12:7000\nserver a 10.0.0.11\nserver b 10.0.0.12"},
			"masters: - name: a address: 10.0.0.11 - name: b address: 10.0.0.12 frontDoor: port: 7000"},
		"one for each family": {[]string{"frontend a\nbind 0.0.0.0:6443\ndefault_backend c\nfrontend b\nbind [::]:6443\ndefault_backend c\nbackend c\nserver m1 10.0.0.11:6443\nserver m2 10.0.0.12:6443\n"},
			strings.TrimSpace(two)},
		"from Windows": {[]string{"\ufeff" + strings.ReplaceAll(haproxyFile, "\n", "\r\n")}, three + "frontDoor: port: 8443 apiServer: port: 6443"},
	} {
		t.Run(name, func(t *testing.T) {
			if got := brief(t, c.files...); got != c.want {
				t.Errorf("got\n%s\nwant\n%s", got, c.want)
			}
		})
	}
}

func TestIgnoredLinesAreReported(t *testing.T) {
	for file, want := range map[string]string{
		haproxyFile:    "line 20: tcp-request connection reject if !office; line 13: frontend web, which is not the API's",
		keepalivedFile: "line 17: $SPARE, which is no address",
		ipvsFile:       "line 1: virtual_server 10.0.0.10 6443: remove it from keepalived's file, or the kernel will keep balancing instead of hactl",
		"listen kube\nbind ${VIP}:6443\nserver a 10.0.0.11:6443\nserver b /run/b.sock\nserver-template c 3 c.example.com:6443": "line 2: bind ${VIP}:6443; line 4: server b /run/b.sock; line 5: server-template c 3 c.example.com:6443",
	} {
		d := must.Get(Read([]byte(file)))(t)
		if got := strings.Join(d.Ignored, "; "); got != want {
			t.Errorf("got\n%s\nwant\n%s", got, want)
		}
	}
}

func TestAmbiguousFilesAreRefused(t *testing.T) {
	kube := func(name string, port int) string {
		return fmt.Sprintf("listen %s\nbind :%d\nserver a 10.0.0.1%d:6443\n", name, port, port%10)
	}
	for file, want := range map[string]string{
		kube("one", 7001) + kube("two", 7002):        "which of these is the API's: listen one (line 1), listen two (line 4)? Give hactl a copy",
		"frontend stats\nbind :9000\nstats enable\n": "none of its addresses has a server behind it",
	} {
		if _, err := Read([]byte(file)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", file, err, want)
		}
	}
	for _, file := range []string{"", "kind: Cluster\n", "backend x\n"} {
		if _, err := Read([]byte(file)); !errors.Is(err, ErrUnknown) {
			t.Errorf("%q: %v", file, err)
		}
	}
}

func FuzzRead(f *testing.F) {
	for _, file := range []string{haproxyFile, keepalivedFile, ipvsFile, "listen a :1\nserver b [::1]:2,3\n}", "vrrp_instance {{}}}{ virtual_ipaddress\n{ ::1/64 }"} {
		f.Add([]byte(file))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		d, err := Read(data)
		if err != nil {
			return
		}
		c := config.Default()
		d.ApplyTo(c)
		text, err := config.Brief(c)
		must.Do(t, err)
		// The result may be invalid, but then only in some of its fields: the file itself can be
		// read.
		_, err = config.Parse("f", text)
		for _, fault := range config.FieldErrors(err) {
			if fault.Path == "" {
				t.Fatalf("%v:\n%s", fault, text)
			}
		}
	})
}
