package main

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"
	"text/template"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/test/hosts"
)

// stock is a control plane of upstream's etcd, HAProxy and keepalived, with a kube-scheduler and a
// kube-controller-manager on each master that hold their own elections. hactl only made its keys, its
// data and the command lines. It is either as in kubeadm's guide, or tuned.
type stock struct{ p *plane }

// stockFiles has a directory for each of the two. The configurations of keepalived and HAProxy in
// guide/ are those of kubeadm's "High Availability Considerations", with its example values.
//
//go:embed stock
var stockFiles embed.FS

const haproxyFile = "/etc/haproxy/haproxy.cfg"

func (s stock) tuned() bool { return s.p.name == tuned }

// quickNodes reports whether Kubernetes' own timers for lost nodes are short.
func (s stock) quickNodes() bool { return s.tuned() && s.p.workload != noWorkload }

// install replaces hactl on all machines. The cluster's objects and pods stay: hactl's data directory is
// upstream's.
func (s stock) install(ctx context.Context) error {
	const remove = `systemctl stop --no-block "$@"
systemctl kill -s KILL "$@"
systemctl stop "$@"
for units; do rm -rf /etc/systemd/system/$units /etc/systemd/system/*.wants/$units; done
systemctl daemon-reload
! pgrep -a -x 'hactl|podmaster'`
	if err := s.p.Each(s.p.Names(), func(h *hosts.Host) error {
		return s.p.do(ctx, h.Name(), "sh", "-c", remove, "remove", "hactl*", "podmaster*", "kube-*")
	}); err != nil {
		return err
	}
	return s.p.Each(s.p.Names(), func(h *hosts.Host) error {
		files, script, err := s.files(h.Name())
		if err != nil {
			return err
		}
		for name, text := range files {
			if err := s.p.Write(ctx, h.Name(), name, text, 0o644); err != nil {
				return err
			}
		}
		return s.p.do(ctx, h.Name(), "sh", "-ec", script)
	})
}

// files returns the units and configurations of a machine, and the script that starts them.
func (s stock) files(host string) (files map[string]string, script string, err error) {
	files = map[string]string{}
	fill := func(name, from string, data any) {
		var out strings.Builder
		t, e := template.ParseFS(stockFiles, path.Join("stock", map[string]string{guide: "guide", tuned: "tuned"}[s.p.name], from))
		if e == nil {
			e = t.Execute(&out, data)
		}
		files[name], err = out.String(), errors.Join(err, e)
	}
	c := s.p.config
	fill(haproxyFile, "haproxy.cfg", c)
	i := slices.IndexFunc(c.Masters, func(m config.Master) bool { return m.Name == host })
	if s.quickNodes() { // the kubelet renews its Lease after a quarter of this
		script = "echo 'nodeLeaseDurationSeconds: 4' >>/var/lib/kubelet/config.yaml\nsystemctl restart kubelet\n"
	}
	if i < 0 {
		return files, script + "systemctl enable haproxy\nsystemctl restart haproxy", err
	}
	commands, e := s.commands(c.Masters[i])
	err = errors.Join(err, e)
	for name, command := range commands {
		fill("/etc/systemd/system/"+name+".service", "unit", command)
	}
	fill("/etc/keepalived/check_apiserver.sh", "check_apiserver.sh", nil)
	fill("/etc/keepalived/keepalived.conf", "keepalived.conf", map[string]any{"First": i == 0, "Priority": 250 - 50*i, "Address": virtual})
	if s.tuned() { // an API server stops before its etcd member
		files["/etc/systemd/system/kube-apiserver.service.d/order.conf"] = "[Unit]\nAfter=etcd.service\n"
	} else { // as with kubeadm, the components talk to their own master's API server, and not to its balancer
		script = fmt.Sprintf("sed -i 's|server: .*|server: https://%s|' /etc/kubernetes/scheduler.conf /etc/kubernetes/controller-manager.conf\n",
			c.APIServerAddress(c.Masters[i]))
	}
	return files, script + `chmod +x /etc/keepalived/check_apiserver.sh
systemctl daemon-reload
systemctl enable --now etcd kube-apiserver kube-scheduler kube-controller-manager
systemctl enable haproxy keepalived
systemctl restart haproxy keepalived`, err
}

// commands returns the command lines of a master, by unit.
func (s stock) commands(self config.Master) (map[string][]string, error) {
	var errs [3]error
	var api, scheduler, manager []string
	api, errs[0] = kube.APIServer(layout.Layout{}, s.p.config, self.Name)
	scheduler, errs[1] = kube.Scheduler(layout.Layout{}, s.p.config, self.Name)
	manager, errs[2] = kube.ControllerManager(layout.Layout{}, s.p.config, self.Name)

	etcd, election := s.etcd(self), []string{"--leader-elect=true"}
	api = append(withoutFlags(api, "--etcd-servers=", "--"+config.EgressFlag+"="), "--etcd-servers="+self.EtcdClientURL())
	if s.tuned() {
		etcd = append(etcd, "--heartbeat-interval=40", "--election-timeout=400")
		election = append(election, "--leader-elect-lease-duration=3s", "--leader-elect-renew-deadline=2s", "--leader-elect-retry-period="+s.renewal().String())
	} else {
		api = withoutFlags(api, "--shutdown-", "--goaway-chance=", "--request-timeout=", "--etcd-healthcheck-", "--etcd-readycheck-")
	}
	if s.quickNodes() {
		api = append(api, "--default-not-ready-toleration-seconds=5", "--default-unreachable-toleration-seconds=5")
		manager = append(manager, "--node-monitor-period=1s", "--node-monitor-grace-period=5s")
	}
	return map[string][]string{
		etcdPart: etcd, apiServerPart: api,
		schedulerPart:                append(withoutFlags(scheduler, "--leader-elect"), election...),
		config.KubeControllerManager: append(withoutFlags(manager, "--leader-elect"), election...),
	}, errors.Join(errs[:]...)
}

// renewal is how often a component renews its lease.
func (s stock) renewal() time.Duration {
	if s.tuned() {
		return 500 * time.Millisecond
	}
	return 2 * time.Second
}

func withoutFlags(command []string, prefixes ...string) []string {
	return slices.DeleteFunc(command, func(arg string) bool {
		return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(arg, prefix) })
	})
}

// etcd returns the command line of the master's member, with the flags that kubeadm sets.
func (s stock) etcd(self config.Master) []string {
	var cluster []string
	for _, o := range s.p.config.Masters {
		cluster = append(cluster, o.Name+"="+o.EtcdPeerURL())
	}
	const keys = "/etc/kubernetes/pki/etcd/"
	return []string{
		peersDir + "/etcd", "--name=" + self.Name, "--data-dir=" + layout.Layout{}.EtcdData(), "--snapshot-count=10000", "--watch-progress-notify-interval=5s",
		"--listen-client-urls=" + self.EtcdClientURL(), "--advertise-client-urls=" + self.EtcdClientURL(),
		"--listen-peer-urls=" + self.EtcdPeerURL(), "--initial-advertise-peer-urls=" + self.EtcdPeerURL(), "--initial-cluster=" + strings.Join(cluster, ","),
		"--client-cert-auth=true", "--trusted-ca-file=" + keys + "ca.crt", "--cert-file=" + keys + "server.crt", "--key-file=" + keys + "server.key",
		"--peer-client-cert-auth=true", "--peer-trusted-ca-file=" + keys + "ca.crt", "--peer-cert-file=" + keys + "peer.crt", "--peer-key-file=" + keys + "peer.key",
	}
}

func (stock) pattern(part string) string {
	return map[string]string{
		etcdPart: "^" + peersDir + "/etcd ", apiServerPart: "^[^ ]*/kube-apiserver ", balancerPart: "^/usr/sbin/haproxy ", schedulerPart: "^[^ ]*/kube-scheduler ",
	}[part]
}

func (s stock) scheduler(ctx context.Context) (string, error) { return s.holder(ctx, schedulerPart) }

// holder returns the master whose process holds the component's lease, and has renewed it lately.
func (s stock) holder(ctx context.Context, component string) (string, error) {
	var lease struct {
		Spec struct {
			HolderIdentity string
			RenewTime      time.Time
		}
	}
	if err := s.p.admin.do(ctx, http.MethodGet, "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/"+component, nil, &lease); err != nil {
		return "", err
	}
	host, _, _ := strings.Cut(lease.Spec.HolderIdentity, "_")
	if age := time.Since(lease.Spec.RenewTime); host == "" || age > 2*s.renewal() {
		return "", fmt.Errorf("%q has not renewed the lease of %s for %v", host, component, age)
	}
	return host, nil
}

// works returns nil if all members, API servers and HAProxys work, and both components are active. As
// in the guide, the address must be on the first master again, which takes it back.
func (s stock) works(ctx context.Context) error {
	if err := s.p.Each(s.p.Names(), func(h *hosts.Host) error { return s.balanced(ctx, h) }); err != nil {
		return err
	}
	for _, component := range []string{schedulerPart, config.KubeControllerManager} {
		if _, err := s.holder(ctx, component); err != nil {
			return err
		}
	}
	if !s.tuned() {
		if host, err := s.p.addressHolder(ctx); host != s.p.Masters[0] {
			return errors.Join(err, fmt.Errorf("the virtual address is not back on %s", s.p.Masters[0]))
		}
	}
	if _, _, err := s.p.leader(ctx); err != nil {
		return err
	}
	return s.endpoints(ctx)
}

// endpoints returns nil if kube-proxy is told to send pods to all API servers.
func (s stock) endpoints(ctx context.Context) error {
	var slice struct {
		Endpoints []struct{ Conditions struct{ Ready bool } }
	}
	if err := s.p.admin.do(ctx, http.MethodGet, "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes", nil, &slice); err != nil {
		return err
	}
	ready := 0
	for _, e := range slice.Endpoints {
		if e.Conditions.Ready {
			ready++
		}
	}
	if ready != len(s.p.Masters) {
		return fmt.Errorf("the Service kubernetes has %d ready endpoints", ready)
	}
	return nil
}

// balanced returns nil if the HAProxy on the host uses all API servers, and is not about to drop one.
func (s stock) balanced(ctx context.Context, h *hosts.Host) error {
	// The proxy's name, the server's name and its state are the columns 1, 2 and 18.
	out, err := h.Exec(ctx, "sh", "-c", `echo "@1 show stat" | socat - /run/haproxy-master.sock | cut -d, -f1,2,18`)
	if err != nil {
		return err
	}
	for _, server := range s.p.Masters {
		if !strings.Contains(out, "apiserverbackend,"+server+",UP\n") {
			return fmt.Errorf("%s's HAProxy does not use %s: %s", h.Name(), server, out)
		}
	}
	return nil
}

// settle has nothing to wait for: all leases are alike.
func (stock) settle(context.Context, failure) error { return nil }

// moveAddress stops keepalived, which tells the others to take over at once.
func (s stock) moveAddress(ctx context.Context, host string) error {
	return s.p.do(ctx, host, "systemctl", "stop", "--no-block", "keepalived")
}

func (s stock) standBy(ctx context.Context, host string) error {
	return s.p.do(ctx, host, "systemctl", "start", "keepalived")
}
