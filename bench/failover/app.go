package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/failover"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/postgres"
)

const (
	// appPatience is how long the application is waited for. By default, Kubernetes notices a lost node within it.
	appPatience = 60 * time.Second
	// usualPressure is how long the nodes are under pressure, unless -pressure says otherwise.
	usualPressure = 20 * time.Second
	replicas      = 3
	webAddress    = "10.96.0.80"
	pressureUnit  = "pressure"
)

// application has one web pod on each master, and the StatefulSet's pod on the one that is named.
const application = `apiVersion: v1
kind: Service
metadata: {name: web}
spec: {clusterIP: ` + webAddress + `, selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, labels: {app: web}}
spec:
  replicas: %[1]d
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      nodeSelector: {node-role.kubernetes.io/control-plane: ""}
      topologySpreadConstraints:
      - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule, nodeTaintsPolicy: Honor, labelSelector: {matchLabels: {app: web}}}
      containers: [{name: c, image: %[2]s, args: [serve, ":8080"]}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: store, labels: {app: store}}
spec:
  selector: {matchLabels: {app: store}}
  template:
    metadata: {labels: {app: store}}
    spec:
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - {weight: 100, preference: {matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [%[3]s]}]}}
      containers: [{name: c, image: %[2]s, args: [serve, ":8080"]}]
`

// appPlane is a plane whose masters are nodes, too. They run the application and the database, whose clients enter at the worker.
type appPlane struct {
	*plane
	database *postgres.Client // nil until it is deployed
	lostRows int              // in all incidents so far
}

func (p *appPlane) incident(ctx context.Context, f failure) (samples, error) {
	switch f.name {
	case atRest:
		if err := p.awaitNodes(ctx); err != nil {
			return nil, err
		}
		return p.rest(ctx)
	case nodesPressed:
		s, err := p.visitDuring(ctx, f, p.Masters[0])
		return samples{s}, err
	}
	return p.losePrimary(ctx, f)
}

// visitDuring deploys the application, causes the failure once the cluster has rested, and returns what the application's client notices.
func (p *appPlane) visitDuring(ctx context.Context, f failure, host string) (sample, error) {
	err := p.deploy(ctx, host)
	if err == nil {
		err = waitFor(ctx, "etcd's leader", func() error { return p.makeLeader(ctx, host) })
	}
	if err != nil {
		return sample{}, err
	}
	running, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	var byAddress, byName visits
	var alarms alarms
	wg.Go(func() { byAddress.run(running, p.Rate, p.visitor(webAddress)) })
	wg.Go(func() { byName.run(running, p.Rate, p.visitor("web.default.svc.cluster.local.")) })
	served := func(since time.Time) bool { return byAddress.served(since) && byName.served(since) }
	pause(ctx, max(recovery, time.Until(p.rested))) // the new leader, too
	if err := waitFor(ctx, "the application to answer", func() (err error) {
		if !served(time.Time{}) {
			return errors.New("requests fail")
		}
		if f.needsDatabase() {
			_, err = p.database.Pause(time.Time{})
		}
		return err
	}); err != nil {
		return sample{}, err
	}

	s := sample{Failure: f.name, Host: host, Time: time.Now()}
	if f.what == pressed {
		api := apiclient.Over(&http.Client{Transport: p.admin.transport(true)}, p.admin.server)
		wg.Go(func() { apiclient.Follow(running, api, apiclient.Nodes, alarms.listed, alarms.changed) })
		err = p.press(ctx, cmp.Or(p.Pressure, usualPressure))
	} else {
		p.harmed = host
		err = errors.Join(p.Isolate(ctx, host, true), p.PowerOff(ctx, host)) // or its kernel would close the connections
		if err == nil {
			s.App.Replicas, s.App.Stateful = p.awaitPods(ctx, host, s.Time, served)
		}
	}
	stop()
	wg.Wait()
	s.App.ByAddress, s.App.ByName, s.App.FalseAlarms = byAddress.noticed(s.Time), byName.noticed(s.Time), figure{Value: float64(alarms.count)}
	return s, cmp.Or(err, context.Cause(ctx))
}

// awaitNodes waits until each node takes pods, can fence itself if it should, and has one of CoreDNS's replicas.
func (p *appPlane) awaitNodes(ctx context.Context) error {
	return waitWithin(ctx, 3*longest, "the nodes", func() error {
		var nodes corev1.NodeList
		if err := p.admin.do(ctx, http.MethodGet, string(apiclient.Nodes), nil, &nodes); err != nil {
			return err
		}
		for _, n := range nodes.Items {
			if takenForLost(n) {
				return fmt.Errorf("%s is tainted", n.Name)
			}
			if p.fences() && n.Name != worker && n.Annotations[failover.PromiseAnnotation] == "" {
				return fmt.Errorf("%s cannot fence itself yet", n.Name)
			}
		}
		return p.spreadDNS(ctx)
	})
}

// spreadDNS returns nil if each node has a ready replica of CoreDNS. Otherwise it deletes one that shares a node.
func (p *appPlane) spreadDNS(ctx context.Context) error {
	const systemPods = "/api/v1/namespaces/kube-system/pods"
	ready, err := p.listReady(ctx, systemPods, "k8s-app=kube-dns,!hactl.dev/dns")
	has, surplus := map[string]bool{}, ""
	for _, pod := range ready {
		if has[pod.Spec.NodeName] {
			surplus = pod.Name
		}
		has[pod.Spec.NodeName] = true
	}
	if err != nil || len(has) == len(p.Names()) {
		return err
	}
	if surplus != "" {
		err = p.admin.do(ctx, http.MethodDelete, systemPods+"/"+surplus, nil, nil)
	}
	return cmp.Or(err, fmt.Errorf("CoreDNS is ready on %d nodes", len(has)))
}

// deploy starts the application anew.
func (p *appPlane) deploy(ctx context.Context, host string) error {
	if err := p.awaitNodes(ctx); err != nil {
		return err
	}
	for _, resources := range []string{"deployments,statefulsets", "pods"} { // a pod that hactl has released may outlive its Deployment
		if _, err := p.Kubectl(ctx, "delete", resources, "-l", "app", "--cascade=foreground", "--timeout=3m"); err != nil {
			return err
		}
	}
	if err := p.Apply(ctx, fmt.Sprintf(application, replicas, images.PodworkName, host)); err != nil {
		return err
	}
	return waitFor(ctx, "the application's pods", func() error {
		on, err := p.readyPods(ctx)
		if err == nil && (len(on["web"]) != replicas || !slices.Contains(on["web"], host) || !slices.Equal(on["store"], []string{host})) {
			err = fmt.Errorf("they are ready on %v, and %s is to fail", on, host)
		}
		return err
	})
}

// readyPods returns the nodes of the application's ready pods, by their label.
func (p *appPlane) readyPods(ctx context.Context) (map[string][]string, error) {
	ready, err := p.listReady(ctx, pods, "app")
	on := map[string][]string{}
	for _, pod := range ready {
		on[pod.Labels["app"]] = append(on[pod.Labels["app"]], pod.Spec.NodeName)
	}
	return on, err
}

// listReady returns the selected pods that are ready, and are not being deleted.
func (p *appPlane) listReady(ctx context.Context, path, selector string) ([]corev1.Pod, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	var list corev1.PodList
	err := p.admin.do(ctx, http.MethodGet, path+"?labelSelector="+url.QueryEscape(selector), nil, &list)
	ready := func(c corev1.PodCondition) bool { return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue }
	return slices.DeleteFunc(list.Items, func(pod corev1.Pod) bool {
		return pod.DeletionTimestamp != nil || !slices.ContainsFunc(pod.Status.Conditions, ready)
	}), err
}

// awaitPods returns how long it took until the pods were ready on other nodes than the lost one. It also waits
// until the client is served.
func (p *appPlane) awaitPods(ctx context.Context, lost string, began time.Time, served func(since time.Time) bool) (web, store figure) {
	web.Open, store.Open = true, true
	for ; ctx.Err() == nil && time.Since(began) < appPatience && (web.Open || store.Open || !served(began)); pause(ctx, time.Second/4) {
		on, _ := p.readyPods(ctx) // without an answer, none is known to be ready
		if web.Open {
			web = figure{time.Since(began).Seconds(), len(without(on["web"], lost)) < replicas}
		}
		if store.Open {
			store = figure{time.Since(began).Seconds(), len(without(on["store"], lost)) == 0}
		}
	}
	return web, store
}

// press keeps the processors and the disk of all machines busy for a while. The loops have the priority of any pod.
func (p *appPlane) press(ctx context.Context, lasts time.Duration) error {
	const loops = `for i in 1 2; do (while :; do :; done) & done; while :; do dd if=/dev/zero of=/var/tmp/pressure bs=1M count=32 conv=fsync status=none; done`
	err := p.Each(p.Names(), func(h *hosts.Host) error {
		return p.do(ctx, h.Name(), "systemd-run", "--quiet", "--collect", "--unit", pressureUnit, "sh", "-c", loops)
	})
	if err == nil {
		pause(ctx, lasts)
	}
	return errors.Join(err, p.Each(p.Names(), func(h *hosts.Host) error {
		return p.do(context.WithoutCancel(ctx), h.Name(), "systemctl", "stop", pressureUnit)
	}))
}

func (p *appPlane) repair(ctx context.Context, _ failure) error {
	if host := p.harmed; host != "" {
		p.harmed = ""
		if err := errors.Join(p.Heal(ctx), p.PowerOn(ctx, host)); err != nil {
			return err
		}
	}
	if p.database != nil {
		if err := p.healthy(ctx); err != nil {
			return err
		}
	}
	return waitFor(ctx, "everything to work again", func() error { return p.ready(ctx) })
}

// visitor returns a Go client in the pod. Each of its requests has a new connection, a new lookup, and one second.
func (p *appPlane) visitor(host string) func(context.Context) error {
	fromPod := p.clients[slices.Index(kinds(), inPod)].dial
	dns, _ := p.config.Kubernetes.DNSAddress()
	resolver := &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return fromPod(ctx, network, netip.AddrPortFrom(dns, 53).String())
	}}
	client := &http.Client{Timeout: visitTimeout, Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, visitTimeout) // net/http lets a dial outlive its request
		defer cancel()
		found, err := resolver.LookupHost(ctx, host)
		if err != nil {
			return nil, err
		}
		return fromPod(ctx, network, net.JoinHostPort(found[0], "80"))
	}}}
	return func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+host, nil)
		if err != nil {
			return err
		}
		resp, err := client.Do(req)
		if err != nil {
			return err
		}
		return resp.Body.Close()
	}
}
