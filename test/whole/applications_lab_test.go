//go:build lab

package whole

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/test/hostcluster"
	"github.com/hactl/hactl/test/must"
)

// shop has a pod with a volume on each worker, and two names that lead to them.
const shop = `apiVersion: apps/v1
kind: StatefulSet
metadata: {name: shop}
spec:
  replicas: 2
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: shop}}
  template:
    metadata: {labels: {app: shop}}
    spec:
      terminationGracePeriodSeconds: 1
      affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: shop}}}]}}
      containers:
        - name: shop
          image: docker.io/library/busybox:1.37.0
          command: [sh, -c, "echo this is the shop >/data/index.html; exec httpd -f -p 8080 -h /data"]
          securityContext: {runAsUser: 1000}
          volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: Service
metadata: {name: shop}
spec: {selector: {app: shop}, ports: [{port: 80, targetPort: 8080}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: shop}
spec:
  rules:
    - host: ingress.example.com
      http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: shop, port: {number: 80}}}}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop}
spec:
  parentRefs: [{name: traefik, namespace: traefik}]
  hostnames: [gateway.example.com]
  rules: [{backendRefs: [{name: shop, port: 80}]}]
`

const birdConf = `router id %s;
protocol device {}
protocol kernel { merge paths on; ipv4 { export all; }; }
template bgp node { local as 64513; passive on; ipv4 { import all; export none; }; }
protocol bgp w1 from node { neighbor %s as 64512; }
protocol bgp w2 from node { neighbor %s as 64512; }
`

const storageAndIngress = "storage: {enabled: true, path: /srv/volumes}, ingress: {enabled: true}"

// applications is a master, two workers, and s1, which is a router and the client outside the cluster.
type applications struct{ site }

// reachApplications reaches an application with volumes in every way that the add-ons offer.
func reachApplications(s site) {
	defer func() {
		if s.t.Failed() {
			s.t.Log(s.Logs(s.t.Context(), "local-path-storage", "metallb-system", "traefik"))
		}
	}()
	s.kubectl("delete", "pods", "--all", "--now") // those of earlier tests would block a drain
	s.offer(storageAndIngress + ", loadBalancer: {addresses: [10.0.0.50]}")
	s.edit(`$a\  storage: {enabled: true, path: /srv/volumes}\n  ingress: {enabled: true}\n  loadBalancer: {}`)
	s.until("the Gateway API", func() error { return s.Apply(s.t.Context(), shop) })
	step := func(name string, do func(applications)) { s.step(name, func(s site) { do(applications{s}) }) }
	step("volumes", applications.volumes)
	step("the nodes' ports", applications.nodePorts)
	step("BGP", applications.bgp)
	step("ARP and neighbour discovery", applications.layer2)
	step("disabling deletes no data", applications.disabling)
	step("without a control plane", applications.outage)
}

// get asks for a URL from s1, whose host name leads to the address.
func (a applications) get(url, address string) error {
	dial := must.Get(a.host("s1").Dialer(a.t.Context(), 1))(a.t)
	client := http.Client{Timeout: 3 * time.Second, Transport: &http.Transport{
		DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, // Traefik's own certificate
		DialContext: func(ctx context.Context, network, to string) (net.Conn, error) {
			_, port, _ := net.SplitHostPort(to)
			return dial(ctx, network, net.JoinHostPort(address, port))
		},
	}}
	resp, err := client.Get(url)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if page, err := io.ReadAll(resp.Body); !strings.Contains(string(page), "this is the shop") {
		return errors.Join(err, fmt.Errorf("%s: %s", resp.Status, page))
	}
	return nil
}

// opens waits until the shop answers at the addresses, by Ingress and by Gateway API.
func (a applications) opens(addresses ...string) {
	a.t.Helper()
	for _, address := range addresses {
		for _, url := range []string{"http://ingress.example.com", "https://ingress.example.com", "http://gateway.example.com"} {
			a.until(url+" at "+address, func() error { return a.get(url, address) })
		}
	}
}

// balance gives the add-on loadBalancer these settings, and waits until the ingress has the addresses.
func (a applications) balance(settings, addresses string) {
	a.t.Helper()
	a.edit("s/loadBalancer: .*/loadBalancer: {" + settings + "}/")
	a.says(addresses, "get", "ingress", "shop", "-o", "jsonpath={.status.loadBalancer.ingress[*].ip}")
	a.ready("loadBalancer")
	a.ready("ingress")
}

// ready enables an add-on, which waits until it is ready. The ingress then also gets its second pod.
func (a applications) ready(name string) {
	a.t.Helper()
	a.hactl("m1", "addon", "enable", name, "--timeout", Patience.String())
	if name == "ingress" {
		a.kubectl("-n", "traefik", "rollout", "status", "--timeout", Patience.String(), "deployment/traefik")
	}
}

func (a applications) volumes() {
	a.kubectl("rollout", "status", "--timeout", Patience.String(), "statefulset/shop")
	if paths := a.kubectl("get", "persistentvolumes", "-o", "jsonpath={.items[*].spec.local.path}"); strings.Count(paths, "/srv/volumes/pvc-") != 2 {
		a.t.Errorf("the local volumes are %q", paths)
	}
	said, _ := a.Exec(a.t.Context(), "m1", "sh", "-c", hostcluster.Hactl+" maintenance begin --dry-run w1 2>&1; true")
	if !regexp.MustCompile(`volumes of default/data-shop-\d are on w1 and cannot move`).MatchString(said) {
		a.t.Errorf("a drain says %q", said)
	}
}

func (a applications) nodePorts() {
	a.opens(a.host("w1").Address().String(), a.host("w2").Address().String(), a.host("w1").IPv6().String())
}

// The address is in no network of the lab, so only BIRD's routes lead there.
func (a applications) bgp() {
	router, w1, w2 := a.host("s1"), a.host("w1").Address(), a.host("w2").Address()
	a.ok(router.WriteFile(a.t.Context(), "/run/bird.conf", fmt.Appendf(nil, birdConf, router.Address(), w1, w2), 0o644))
	a.sh("s1", "systemctl stop bird || true; systemd-run --unit router /usr/sbin/bird -f -c /run/bird.conf -s /run/bird.ctl")
	a.balance(fmt.Sprintf("addresses: [10.250.0.1], bgp: {asn: 64512, peers: [{address: %s, asn: 64513}]}", router.Address()), "10.250.0.1")
	a.until("a route over both workers", func() error {
		if routes := a.sh("s1", "birdc -s /run/bird.ctl show route"); !strings.Contains(routes, "via "+w1.String()) || !strings.Contains(routes, "via "+w2.String()) {
			return errors.New(routes)
		}
		return nil
	})
	a.opens("10.250.0.1")
}

// The addresses that are announced by ARP and neighbour discovery.
const address4, address6 = "10.245.1.50", "fd00:245:1::50"

func (a applications) layer2() {
	a.kubectl("label", "nodes", "--all", "node.kubernetes.io/exclude-from-external-load-balancers=") // as masters get it with the first worker
	a.balance(fmt.Sprintf("addresses: [%s-10.245.1.60, %q]", address4, address6), address4+" "+address6)
	a.opens(address4, address6)
	a.until("the webhook to refuse a pool that overlaps", func() error {
		err := a.Apply(a.t.Context(), "{apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: own, namespace: metallb-system}, spec: {addresses: [10.245.1.60/32]}}", "--dry-run=server")
		if !strings.Contains(fmt.Sprint(err), "overlaps") {
			return fmt.Errorf("it says %w", err)
		}
		return nil
	})
}

func (a applications) disabling() {
	for _, name := range []string{"ingress", "storage"} {
		a.t.Log(a.hactl("m1", "addon", "disable", name, "--yes"))
	}
	a.kubectl("get", "ingress/shop", "httproute/shop")
	a.kubectl("exec", "shop-0", "--", "cat", "/data/index.html")
	a.ready("ingress")
	a.opens(address4, address6)
}

// The addresses stay without the only master, and even move when their node is lost as well.
func (a applications) outage() {
	for _, w := range a.Workers { // they fetch the settings once a minute, and reset needs the volumes' path
		a.prints(w, "/srv/volumes", `! grep '"pending"' /var/lib/hactl/worker.json && cat /var/lib/hactl/worker.json`)
	}
	var announcer string
	a.until("one node that announces", func() error {
		if announcer = a.kubectl("-n", "metallb-system", "get", "servicel2statuses", "-o", "jsonpath={.items[*].status.node}"); !slices.Contains(a.Workers, announcer) {
			return errors.New(announcer)
		}
		return nil
	})
	a.sh("m1", "systemctl kill -s KILL kube-apiserver") // so the programs notice at once that their watches are dead
	a.ok(a.PowerOff(a.t.Context(), "m1"))
	a.sh("s1", `for i in $(seq 10); do ip neigh flush all; curl -fsS -m 5 -H 'Host: ingress.example.com' http://`+address4+`; sleep 1; done`)
	a.opens(address6)
	a.ok(a.PowerOff(a.t.Context(), announcer))
	began := time.Now()
	a.until("the other node to announce", func() error { return a.get("http://ingress.example.com", address4) })
	a.t.Logf("measure: without a control plane, the address answers again after %.1fs", time.Since(began).Seconds())
	a.opens(address4, address6)

	survivor := a.Workers[1-slices.Index(a.Workers, announcer)]
	if said := a.sh(survivor, hostcluster.Hactl+" reset --yes 2>&1; cat /srv/volumes/pvc-*/index.html"); !strings.Contains(said, "cannot move") || !strings.Contains(said, "this is the shop") {
		a.t.Errorf("reset must name the volume, and leave its data: %s", said)
	}
}
