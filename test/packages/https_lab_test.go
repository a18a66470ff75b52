//go:build lab

package packages

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"net"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/node"
	"github.com/hactl/hactl/test/programs"
	"github.com/hactl/hactl/test/whole"
)

const (
	httpsPage   = "docs/applications.md"
	httpsName   = "hello.example.com"
	letsEncrypt = "https://acme-v02.api.letsencrypt.org/directory"

	// With the brackets, a longer list does not match.
	ingressAddresses = kubectl + "-n hello get ingress hello-https -o 'jsonpath=<{.status.loadBalancer.ingress[*].ip}>'"
	gatewayAddresses = kubectl + "-n traefik get gateway traefik -o 'jsonpath=<{.status.addresses[*].value}>'"
)

// TestAPageOverHTTPS follows the manual with cert-manager's own chart, on new machines. Pebble at the desk stands for
// Let's Encrypt, and asks the master's port 80.
func TestAPageOverHTTPS(t *testing.T) {
	source, version, err := programs.CertManagerSource(t.Context())
	must.Do(t, err)
	built, _, err := programs.Find(t.Context(), programs.CertManager)
	must.Do(t, err)
	helm := must.Get(programs.Conda(t.Context(), "kubernetes-helm", "4.2.0"))(t)
	cfg := hosts.Config{Names: []string{"m1", "w1", "desk"}, Packages: []string{"openssh-client", "openssh-server", "sudo"}, Binds: []hosts.Bind{
		{Source: allPackages(t), Target: "/srv/now"}, {Source: filepath.Join(helm, "bin"), Target: "/srv/helm4"}, {Source: built, Target: "/srv/acme"},
		{Source: filepath.Join(source, "deploy/charts/cert-manager"), Target: "/srv/cert-manager"},
	}}
	node.EquipMachines(&cfg)
	s := boot(t, cfg)
	t.Cleanup(func() {
		if ctx := context.WithoutCancel(t.Context()); t.Failed() {
			t.Log(s.Host(1).Exec(ctx, "sh", "-c", kubectl+"get -A services,ingresses,certificates,challenges -o wide; "+whole.LogsScript(kubectl, "cert-manager")))
			t.Log(s.Host(3).Exec(ctx, "journalctl", "--no-pager", "-n", "60", "-u", "pebble"))
		}
	})
	m1, w1 := s.Host(1).Address(), s.Host(2).Address()
	apply := func(s site, flags string) string { return s.must("desk", atDesk(withHelm("4", applyAll+flags))) }
	verifies := func(s site, flags string) {
		s.says("desk", "CURL_CA_BUNDLE=/root/acme-root.crt "+command(s.t, httpsPage, "^curl https")+" -sS -m 10 "+flags, "Hello from")
	}
	publishes := func(s site, addresses string) {
		s.says("m1", ingressAddresses, addresses)
		s.says("m1", gatewayAddresses, addresses)
	}
	if !s.walk([]step{{"the files", func(s site) { httpsDesk(s, version) }}, {"one apply", func(s site) { apply(s, "") }}}) {
		return
	}
	s.try([]step{
		{"curl verifies the certificate", func(s site) {
			verifies(s, "")
			s.says("desk", atDesk(command(s.t, httpsPage, "^kubectl get certificates")), "True")
		}},
		{"the nodes' addresses", func(s site) { publishes(s, fmt.Sprintf("<%s %s>", m1, w1)) }},
		{"a second apply", func(s site) {
			if out := apply(s, ""); !strings.Contains(out, "nothing to do") || strings.Contains(out, "cert-manager") {
				s.t.Error("it has changed something, or finds fault with the release")
			}
		}},
		{"other values", func(s site) { // Helm must leave alone the CA that cert-manager has given to its webhooks
			s.must("desk", atDesk("echo 'global: {commonLabels: {team: web}}' >>examples/https/values.yaml"))
			if out := apply(s, ""); !strings.Contains(out, "is ready (revision 2)") {
				s.t.Error("the release has no second revision")
			}
		}},
		{"a node goes and comes", func(s site) {
			s.ok(s.Host(2).PowerOff(s.t.Context()))
			publishes(s, fmt.Sprintf("<%s>", m1))
			s.ok(s.Host(2).PowerOn(s.t.Context()))
			publishes(s, fmt.Sprintf("<%s %s>", m1, w1))
			s.must("w1", "systemctl start ssh")
		}},
		{"a cloud's balancer", func(s site) {
			desk := s.Host(3).Address()
			s.must("desk", atDesk(fmt.Sprintf("sed -i 's/ingress: {enabled: true/&, cloudBalancer: true, proxyProtocolFrom: [%s]/' cluster.yaml", desk)))
			s.write(s.named("m1"), "/run/cloud", []byte("until "+kubectl+`-n traefik patch service traefik --subresource status --type merge `+
				`-p '{"status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}}}'; do sleep 3; done`), 0o644)
			s.must("m1", "systemd-run sh /run/cloud")
			apply(s, "--yes")
			publishes(s, "<192.0.2.1>")
			port := s.must("m1", kubectl+"-n traefik get service traefik -o 'jsonpath={.spec.ports[?(@.port==443)].nodePort}'")
			verifies(s, fmt.Sprintf("--haproxy-protocol --connect-to ::%s:%s", w1, port))
			verifies(s, "")
		}},
	})
}

// httpsDesk writes the README's file with the page's entries. Only the chart's place, the images' source and the
// ACME server differ. The chart gets its version as in a release.
func httpsDesk(s site, version string) {
	desk, m1 := s.named("desk"), s.Host(1).Address()
	s.furnish()
	for _, h := range s.named("m1", "w1") {
		s.write(s.named(h.Name()), "/run/key.pub", s.read(desk[0], "/root/.ssh/id_ed25519.pub"), 0o644)
		s.must(h.Name(), "install -D -m 600 /run/key.pub /root/.ssh/authorized_keys && systemctl start ssh")
		s.ok(node.Adapt(s.t.Context(), h))
	}
	s.trust()
	s.must("desk", atDesk(withHelm("4", fmt.Sprintf(`hactl config init --example %s; mkdir -p examples/https; echo %[1]s %s >>/etc/hosts
		helm package /srv/cert-manager --version %s --app-version %[3]s`, m1, httpsName, version))))

	issuer := readFile(s.t, "examples/https/issuer.yaml")
	entries := regexp.MustCompile(`(?m)^ *(  cert-manager: .*\n) *(  https: .*\n)`).FindStringSubmatch(readFile(s.t, httpsPage))
	chart := "oci://quay.io/jetstack/charts/cert-manager, version: " + version
	if entries == nil || !strings.Contains(entries[1], chart) || !strings.Contains(issuer, letsEncrypt) {
		s.t.Fatalf("want entries with %s, and an issuer with %s: %q\n%s", chart, letsEncrypt, entries, issuer)
	}
	for name, text := range map[string]string{
		"values.yaml": readFile(s.t, "examples/https/values.yaml"), "ingress.yaml": readFile(s.t, "examples/https/ingress.yaml"),
		"issuer.yaml": strings.Replace(issuer, letsEncrypt, startPebble(s), 1),
	} {
		s.write(desk, "/root/examples/https/"+name, []byte(text), 0o644)
	}
	file := string(s.read(desk[0], "/root/cluster.yaml")) + strings.Replace(entries[1], chart, "./cert-manager-"+version+".tgz", 1) + entries[2] +
		fmt.Sprintf(`  dns: {servers: "%s:53 {\n hosts {\n %s %[1]s\n }\n}"}
  metrics: {enabled: false}
workers: [{name: w1, address: %[3]s}]
images: {mirror: %[4]q}
`, httpsName, m1, s.Host(2).Address(), images.Mirror)
	s.write(desk, "/root/cluster.yaml", []byte(file), 0o644)
	s.serve(must.Get(whole.Images(file, images.CertManager(version)...))(s.t)...)
}

// startPebble returns what an issuer needs in place of its server's URL. Pebble's root is in /root/acme-root.crt.
func startPebble(s site) string {
	desk, address := s.named("desk"), s.Host(3).Address()
	public, private, err := ed25519.GenerateKey(nil)
	s.ok(err)
	template := &x509.Certificate{
		IPAddresses: []net.IP{address.AsSlice()}, NotBefore: time.Now(), NotAfter: time.Now().Add(24 * time.Hour), IsCA: true, BasicConstraintsValid: true,
	}
	template.Subject.CommonName = "pebble"
	cert := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: must.Get(x509.CreateCertificate(rand.Reader, template, template, public, private))(s.t)})
	s.write(desk, "/run/pebble.crt", cert, 0o644)
	s.write(desk, "/run/pebble.key", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must.Get(x509.MarshalPKCS8PrivateKey(private))(s.t)}), 0o600)
	s.write(desk, "/run/pebble.json", []byte(`{"pebble": {"listenAddress": ":14000", "managementListenAddress": ":15000", "httpPort": 80,
		"certificate": "/run/pebble.crt", "privateKey": "/run/pebble.key", "keyAlgorithm": "ecdsa"}}`), 0o644)
	s.must("desk", "systemd-run --unit pebble -E PEBBLE_VA_NOSLEEP=1 -E PEBBLE_WFE_NONCEREJECT=0 /srv/acme/pebble -config /run/pebble.json")
	s.says("desk", fmt.Sprintf("curl -sS --cacert /run/pebble.crt https://%s:15000/roots/0 | tee /root/acme-root.crt", address), "END CERTIFICATE")
	return fmt.Sprintf("https://%s:14000/dir\n    caBundle: %s", address, base64.StdEncoding.EncodeToString(cert))
}
