//go:build lab

package whole

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/rest"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/failover"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/node"
)

// clients is an idle pod on every node.
const clients = `apiVersion: apps/v1
kind: DaemonSet
metadata: {name: client}
spec:
  selector: {matchLabels: {app: client}}
  template:
    metadata: {labels: {app: client}}
    spec: {terminationGracePeriodSeconds: 1, containers: [{name: client, image: ` + images.BusyboxName + `, command: [sleep, "5353"]}]}
`

// webAndDB is a shop. It has a web server and a client on every node, and a database that writes to a directory which
// all hosts share. It does so without a volume, as it would to a remote store, so its node is fenced without a reset.
const webAndDB = `apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 3
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      topologySpreadConstraints:
      - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule, nodeTaintsPolicy: Honor, labelSelector: {matchLabels: {app: web}}}
      containers: [{name: web, image: ` + images.PodworkName + `, args: [serve, ":8080"]}]
---
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}}
---
` + clients + `---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      hostPID: true
      containers: [{name: db, image: ` + images.PodworkName + `, args: [work, /proc/1/root/shared/writes, 0s], securityContext: {capabilities: {add: [SYS_PTRACE]}}}]
`

// outage is a cluster of three masters that runs the shop.
type outage struct {
	site
	fences bool
}

// step runs f on the healthy shop. lost has the database, and other does not. Afterwards all is repaired, and the
// shared file judged.
func (o outage) step(name string, f func(o outage, lost, other string)) {
	o.site.step(name, func(s site) {
		o.site = s
		defer o.repair(time.Now())
		lost := o.settle()
		f(o, lost, o.Masters[(slices.Index(o.Masters, lost)+1)%3])
	})
}

func (o outage) repair(since time.Time) {
	ctx := o.t.Context()
	o.writers()
	err := o.Heal(ctx)
	for _, h := range o.Hosts()[:3] {
		if status, _ := h.Status(ctx); status.State == hosts.Off {
			err = errors.Join(err, h.PowerOn(ctx))
		}
		_, _ = h.Exec(ctx, "systemctl", "kill", "-s", "CONT", "kubelet", "containerd", "hactl-fence") // some do not run
		if !o.t.Failed() {
			continue
		}
		out, _ := h.Exec(ctx, "sh", "-c", fmt.Sprintf(`journalctl -q -o short-precise --since @%d -u hactl-fence -u hactl-agent |
			grep -E 'fence|node/|failover|witness|watchdog device' | grep -v SIGCONT | tail -n 25
			grep '"unit":"node/' /var/lib/hactl/events.jsonl | tail -n 4`, since.Unix()))
		o.t.Logf("%s:\n%s", h.Name(), out)
	}
	o.ok(err)
}

func (o outage) api(master string) *apiclient.Client {
	return o.client(must.Get(o.REST(o.t.Context(), master))(o.t))
}

func (s site) client(cfg *rest.Config) *apiclient.Client {
	client := must.Get(rest.HTTPClientFor(cfg))(s.t)
	s.t.Cleanup(client.CloseIdleConnections)
	return apiclient.Over(client, cfg.Host)
}

// ready returns the nodes of an application's ready pods.
func (o outage) ready(api *apiclient.Client, app string) (nodes []string) {
	pods, _ := apiclient.List[corev1.Pod](o.t.Context(), api, apiclient.Pods.In("default"), map[string][]string{"labelSelector": {"app=" + app}})
	for _, p := range pods {
		if p.DeletionTimestamp == nil && slices.ContainsFunc(p.Status.Conditions, func(c corev1.PodCondition) bool {
			return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
		}) {
			nodes = append(nodes, p.Spec.NodeName)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// settle waits until all nodes are back and have one web server each, and returns that of the database.
func (o outage) settle() (db string) {
	ctx, api := o.t.Context(), o.api("m1")
	o.until("all nodes to be back", func() error {
		nodes, err := apiclient.List[corev1.Node](ctx, api, apiclient.Nodes, nil)
		for _, n := range nodes {
			if p, _ := failover.ParsePromise(n.Annotations[failover.PromiseAnnotation]); len(n.Spec.Taints) > 0 || o.fences && len(p.Peers.Witnesses) != 2 {
				return fmt.Errorf("%s has %v and %v", n.Name, n.Spec.Taints, n.Annotations)
			}
			if _, failed := o.Exec(ctx, n.Name, "sh", "-c", "systemctl is-active kubelet && pgrep -xf 'sleep 5353'"); failed != nil {
				return failed
			}
		}
		return err
	})
	o.until("the shop", func() error {
		web, dbs := o.ready(api, "web"), o.ready(api, "db")
		if len(web) == 3 && !slices.Equal(web, o.Masters) { // nothing moves a pod back to a node that has returned
			crowded := web[1]
			o.kubectl("delete", "pod", "-l", "app=web", "--field-selector=spec.nodeName="+crowded)
		}
		if !slices.Equal(web, o.Masters) || len(dbs) != 1 || !o.writes() {
			return fmt.Errorf("web is ready on %v, and db on %v", web, dbs)
		}
		db = dbs[0]
		return nil
	})
	return db
}

// known waits until the fencers know which pods are harmless.
func (o outage) known() {
	for line := range strings.Lines(o.kubectl("get", "pods", "-o", `jsonpath={range .items[*]}{.spec.nodeName} {.metadata.uid} {.metadata.deletionTimestamp}{"\n"}{end}`)) {
		if pod := strings.Fields(line); len(pod) == 2 {
			o.succeeds("the fencer to know "+line, pod[0], "grep", pod[1], "/run/hactl-fence/state.json")
		}
	}
}

// writers returns how many processes have written the shared file. None may write after its successor has begun.
func (o outage) writers() int {
	text, _ := os.ReadFile(filepath.Join(o.shared, "writes")) // none has begun yet
	var order []string
	for line := range strings.Lines(string(text)) {
		if began, _, whole := strings.Cut(line, " "); whole && (len(order) == 0 || order[len(order)-1] != began) {
			if slices.Contains(order, began) {
				o.t.Errorf("two copies of the database have written at once: %s", line)
				break
			}
			order = append(order, began)
		}
	}
	return len(order)
}

// writes reports whether the shared file has grown just now.
func (o outage) writes() bool {
	fi, err := os.Stat(filepath.Join(o.shared, "writes"))
	return err == nil && time.Since(fi.ModTime()) < time.Second
}

// programs returns what changes when a host reboots, or one of these pods' programs restarts there.
func (o outage) programs(pattern string, names ...string) (all []string) {
	for _, name := range names {
		status := must.Get(o.host(name).Status(o.t.Context()))(o.t)
		all = append(all, fmt.Sprintf("%s, boot %d: %s", name, status.Boots, o.sh(name, "pgrep -f '"+pattern+"' || true")))
	}
	return all
}

// The patterns for programs.
const (
	allPods  = `^/podwork (serve|work)|^sleep 5353`
	harmless = `^/podwork serve|^sleep 5353`
)

// goOn returns a function that fails the test if the programs are no longer the same. At least one must run now.
func (o outage) goOn(pattern string, names ...string) func() {
	o.t.Helper()
	before := o.programs(pattern, names...)
	if !slices.ContainsFunc(before, func(host string) bool { return !strings.HasSuffix(host, ": ") }) {
		o.t.Fatalf("no process on %s matches %q", strings.Join(names, ", "), pattern)
	}
	return func() {
		o.t.Helper()
		if after := o.programs(pattern, names...); !slices.Equal(before, after) {
			o.t.Errorf("pods have stopped: first %q, then %q", before, after)
		}
	}
}

// visit sends requests from a pod on the node, by the Service's address and by its name. The function that it returns
// waits until they succeed again, and logs when the last failed one of each kind was sent.
func (o outage) visit(from string) func(since time.Time) {
	pid := must.Get(strconv.Atoi(o.sh(from, "pgrep -nxf 'sleep 5353'")))(o.t)
	dial := must.Get(o.host(from).Dialer(o.t.Context(), pid))(o.t)
	address := o.kubectl("get", "service", "web", "-o", "jsonpath={.spec.clusterIP}")
	dns := o.kubectl("get", "-n", "kube-system", "service", "kube-dns", "-o", "jsonpath={.spec.clusterIP}")
	client := &http.Client{Timeout: time.Second, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	get := func(context.Context) error {
		resp, err := client.Get("http://" + address)
		if err == nil {
			_, err = io.Copy(io.Discard, resp.Body)
			_ = resp.Body.Close()
		}
		return err
	}
	lookUp := func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_, err := (&net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return dial(ctx, network, dns+":53")
		}}).LookupIP(ctx, "ip4", "web.default.svc.cluster.local.")
		return err
	}
	var all sync.WaitGroup
	var mu sync.Mutex
	failed, sent, inARow := map[string][]time.Time{}, 0, 0
	ctx, stop := context.WithCancel(o.t.Context())
	all.Go(func() {
		for ; sleep.For(ctx, 100*time.Millisecond); sent++ {
			for kind, try := range map[string]func(context.Context) error{"requests to the Service's address": get, "lookups of its name": lookUp} {
				all.Go(func() {
					at := time.Now()
					err := try(o.t.Context())
					mu.Lock()
					defer mu.Unlock()
					inARow++
					if err != nil {
						failed[kind], inARow = append(failed[kind], at), 0
					}
				})
			}
		}
	})
	return func(since time.Time) {
		o.until("all requests to succeed", func() error {
			mu.Lock()
			defer mu.Unlock()
			if inARow < 60 {
				return fmt.Errorf("%d in a row have", inARow)
			}
			return nil
		})
		stop()
		all.Wait()
		o.t.Logf("RESULT %d requests and lookups each; %d kinds had failures", sent, len(failed))
		for kind, times := range failed {
			last := slices.MaxFunc(times, time.Time.Compare)
			o.t.Logf("RESULT %d %s failed, the last after %.1f s", len(times), kind, last.Sub(since).Seconds())
		}
	}
}

// moves waits until the web server and the database of a lost node run elsewhere.
func (o outage) moves(api *apiclient.Client, lost string, since time.Time, writers int) {
	var web, db time.Duration
	o.until("the pods to run elsewhere", func() error {
		if nodes := o.ready(api, "web"); web == 0 && len(nodes) == 3 && !slices.Contains(nodes, lost) {
			web = time.Since(since)
		}
		if db == 0 && o.writers() > writers {
			db = time.Since(since)
		}
		if web == 0 || db == 0 {
			return fmt.Errorf("web after %v, db after %v", web, db)
		}
		return nil
	})
	o.t.Logf("RESULT the Deployment has its replicas after %.1f s, and the StatefulSet's pod runs after %.1f s", web.Seconds(), db.Seconds())
}

// lead brings etcd's leadership, and with it the acting agent, and the controller manager to a master.
func (o outage) lead(master, other string) {
	for _, to := range []string{other, master} { // one that has them already refuses
		_, moved := o.Hactl(o.t.Context(), other, "etcd", "move-leader", "--yes", to)
		_, err := o.Hactl(o.t.Context(), other, "singleton", "move", "--yes", "--to", to, "kube-controller-manager")
		if to == master {
			o.ok(errors.Join(moved, err))
		}
	}
}

// pressure keeps a node's processors and its disk busy, for 15 s or as long as HACTL_PRESSURE says.
func (o outage) pressure(lost string) {
	alarms := func() (counts []string) {
		for _, m := range o.Masters {
			counts = append(counts, o.sh(m, `grep -c '"unit":"node/' /var/lib/hactl/events.jsonl || true`))
		}
		return counts
	}
	d := must.Get(time.ParseDuration(cmp.Or(os.Getenv("HACTL_PRESSURE"), "15s")))(o.t)
	before := alarms()
	// Only a unit shares the host's CPU time with the kubelet: with cgroups v1, commands from outside do not.
	o.must(o.Exec(o.t.Context(), lost, "systemd-run", "--quiet", "--wait", "--collect", "sh", "-c", fmt.Sprintf(`for i in %[2]s; do timeout %[1]d yes >/dev/null & done
		timeout %[1]d sh -c 'while dd if=/dev/zero of=/var/tmp/pressure bs=1M count=64 conv=fsync status=none; do :; done' & wait`, int(d.Seconds()), strings.Repeat("x ", 16))))
	if after := alarms(); !slices.Equal(before, after) {
		o.t.Errorf("the masters had %v events about nodes, and now have %v", before, after)
	}
}

// lasts lets a fault go on, for a time that follows from the fencer's lease.
func (o outage) lasts(d time.Duration) { sleep.For(o.t.Context(), d) }

func (o outage) shortBreak(lost, other string) {
	ctx, api := o.t.Context(), o.api(other)
	defer o.goOn(allPods, o.Masters...)()
	o.ok(o.Isolate(ctx, lost, false))
	o.lasts(5 * time.Second)
	during := o.ready(api, "web")
	o.ok(o.Heal(ctx))
	healed := time.Now()
	if slices.Contains(during, lost) {
		o.t.Errorf("web was still ready on %v", during)
	}
	o.until("the web server to be back", func() error {
		if nodes := o.ready(api, "web"); !slices.Equal(nodes, o.Masters) {
			return fmt.Errorf("it is ready on %v", nodes)
		}
		return nil
	})
	o.t.Logf("RESULT it is back in its Service after %.1f s", time.Since(healed).Seconds())
	o.sh(lost, "systemctl restart kubelet hactl-lb; systemctl kill -s USR1 hactl-fence || true")
	o.pressure(lost) // it also outlasts the lease, which the restarts must not end
}

func loseNodes(s site) {
	o, ctx := outage{site: s}, s.t.Context()
	o.apply(webAndDB)
	o.edit(`$a nodeFailover: fence\nfenceHook: [/bin/sh, -c, "test -e /shared/$HACTL_NODE.off"]`)
	o.step("a hook fences a node without a watchdog", func(o outage, lost, other string) {
		o.says("watchdog", "get", "node", lost, "-o", "jsonpath={.metadata.annotations}")
		api, writers, end := o.api(other), o.writers(), o.visit(other)
		cut := time.Now()
		o.ok(o.host(lost).PowerOff(ctx))
		o.sh(other, "touch /shared/"+lost+".off")
		o.moves(api, lost, cut, writers)
		end(cut)
		o.sh(other, "rm /shared/*.off")
	})
	o.ok(o.Each(o.Masters, func(h *hosts.Host) error { return node.Watchdog(ctx, h) }))
	o.fences = true
	o.step("a break of 5 s, restarts, and pressure", outage.shortBreak)
	o.step("a dead switch", func(o outage, _, _ string) {
		o.known()
		defer o.goOn(harmless, o.Masters...)()
		o.ok(o.Partition(ctx, o.Masters[:1], o.Masters[1:2], o.Masters[2:]))
		o.until("the database to stop", func() error {
			if o.writes() {
				return errors.New("it writes")
			}
			return nil
		})
	})
	o.step("one link is cut; then the node hears nothing, and its kubelet and runtime are frozen", func(o outage, lost, other string) {
		third := o.Masters[(slices.Index(o.Masters, lost)+2)%3]
		o.known()
		defer o.goOn(harmless, lost)()
		api, writers, goOn := o.api(other), o.writers(), o.goOn(allPods, o.Masters...)
		o.ok(o.Cut(ctx, lost, other))
		o.lasts(15 * time.Second)
		goOn()
		o.sh(lost, "systemctl kill -s STOP --kill-who=main kubelet containerd")
		o.ok(o.CutOneWay(ctx, third, lost))
		o.moves(api, lost, time.Now(), writers)
		o.sh(lost, "systemctl kill -s CONT containerd")
		o.lasts(3 * time.Second)
	})
	o.step("etcd's leader and the controller manager are cut off, with a frozen fencer", func(o outage, lost, other string) {
		o.lead(lost, other)
		api, writers, end := o.api(other), o.writers(), o.visit(other)
		o.sh(lost, "systemctl kill -s STOP hactl-fence")
		cut := time.Now()
		o.ok(o.Isolate(ctx, lost, false))
		o.moves(api, lost, cut, writers)
		end(cut)
		o.lasts(time.Second)
	})
	o.step("no control plane", func(o outage, _, _ string) {
		defer o.goOn(allPods, o.Masters...)()
		// The agents end first, since they are witnesses. Without etcd, an API server takes a minute to stop.
		o.on(o.Masters, "systemctl stop hactl-agent; systemctl stop --no-block hactl.target")
		o.lasts(15 * time.Second)
		o.on(o.Masters, "systemctl kill -s KILL kube-apiserver || true; systemctl stop hactl.target; systemctl start hactl.target")
		o.await()
	})
	o.step("all is back by itself, and the fencers are removed", func(o outage, _, _ string) {
		o.kubectl("delete", "deployment/web", "statefulset/db", "daemonset/client")
		o.edit("/^nodeFailover/d; /^fenceHook/d")
		o.hasNoFencer(o.Masters...)
	})
}

func (s site) hasNoFencer(names ...string) {
	s.t.Helper()
	for _, name := range names {
		if left := s.sh(name, "find /etc/systemd/system /var/lib/hactl -name '*fence*'; pgrep -af 'hactl [f]ence' || true"); left != "" {
			s.t.Errorf("%s still has %s", name, left)
		}
	}
}
