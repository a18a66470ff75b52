package main

import (
	"bytes"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"text/template"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/test/hosts"
)

// virtual is the address that keepalived moves between the masters.
const virtual = "10.245.1.250"

// reference is a control plane that is built like in kubeadm's guide: stock etcd, HAProxy and
// keepalived, a kube-scheduler and a kube-controller-manager on each master with their own leader
// election. hactl only made its keys and the command lines.
type reference struct {
	*masters
	client *client
}

// The configurations of keepalived and HAProxy are those of kubeadm's guide "High Availability
// Considerations", with its example values.
var (
	//go:embed reference/keepalived.conf
	keepalivedText string
	//go:embed reference/check_apiserver.sh
	checkText string
	//go:embed reference/haproxy.cfg
	haproxyText string
	//go:embed reference/unit
	unitText string

	keepalived = template.Must(template.New("keepalived.conf").Parse(keepalivedText))
	haproxy    = template.Must(template.New("haproxy.cfg").Parse(haproxyText))
	unit       = template.Must(template.New("unit").Parse(unitText))
)

// asReference replaces hactl on all masters.
func (p *plane) asReference(ctx context.Context) error {
	p.parts = map[string]string{
		etcdPart: "^" + peersDir + "/etcd ", apiServerPart: "^[^ ]*/kube-apiserver ", balancerPart: "^/usr/sbin/haproxy ",
		schedulerPart: "^[^ ]*/kube-scheduler ",
	}
	if err := p.Each(names, func(h *hosts.Host) error { return p.replace(ctx, h.Name()) }); err != nil {
		return err
	}
	var err error
	if p.client, err = newClient(ctx, p.masters, virtual); err != nil {
		return err
	}
	p.stack = reference{p.masters, p.client}
	return nil
}

// replace installs the reference on one master.
func (m *masters) replace(ctx context.Context, host string) error {
	self, _ := m.config.MasterByName(host)
	files, err := m.referenceFiles(self)
	if err != nil {
		return err
	}
	const clear = `systemctl stop --no-block hactl.target 'hactl*' 'podmaster*' 'kube*'
systemctl kill -s KILL 'hactl*' 'podmaster*' 'kube*'
systemctl stop 'hactl*' 'podmaster*' 'kube*'
rm -r /etc/systemd/system/hactl* /etc/systemd/system/podmaster* /etc/systemd/system/kube*
rm -f /etc/systemd/system/*.wants/hactl* /etc/systemd/system/*.wants/podmaster* /etc/systemd/system/*.wants/kube*`
	if err := m.do(ctx, host, "sh", "-c", clear); err != nil {
		return err
	}
	for name, text := range files {
		if err := m.Write(ctx, host, name, text, 0o644); err != nil {
			return err
		}
	}
	// Like kubeadm, the components talk to the API server on their own master.
	const start = `sed -i "s|server: .*|server: https://$1|" /etc/kubernetes/scheduler.conf /etc/kubernetes/controller-manager.conf
chmod +x /etc/keepalived/check_apiserver.sh
systemctl daemon-reload
systemctl enable --now etcd kube-apiserver kube-scheduler kube-controller-manager
systemctl enable haproxy keepalived
systemctl restart haproxy keepalived`
	return m.do(ctx, host, "sh", "-ec", start, "start", m.config.APIServerAddress(self))
}

// referenceFiles returns the units and configurations of one master.
func (m *masters) referenceFiles(self config.Master) (map[string]string, error) {
	api, err := kube.APIServer(layout.Layout{}, m.config, self.Name)
	if err != nil {
		return nil, err
	}
	scheduler, err := kube.Scheduler(layout.Layout{}, m.config, self.Name)
	if err != nil {
		return nil, err
	}
	manager, err := kube.ControllerManager(layout.Layout{}, m.config, self.Name)
	if err != nil {
		return nil, err
	}
	files := map[string]string{"/etc/keepalived/check_apiserver.sh": checkText}
	for name, command := range map[string][]string{
		"etcd": m.etcd(self), apiServerPart: append(withoutOwn(api), "--etcd-servers="+self.EtcdClientURL()), schedulerPart: elected(scheduler), config.KubeControllerManager: elected(manager),
	} {
		if files["/etc/systemd/system/"+name+".service"], err = fill(unit, command); err != nil {
			return nil, err
		}
	}
	if files["/etc/haproxy/haproxy.cfg"], err = fill(haproxy, m.config); err != nil {
		return nil, err
	}
	files["/etc/keepalived/keepalived.conf"], err = fill(keepalived, map[string]any{"First": self.Name == names[0], "Address": virtual})
	return files, err
}

func fill(t *template.Template, data any) (string, error) {
	var out bytes.Buffer
	err := t.Execute(&out, data)
	return out.String(), err
}

// withoutOwn removes the flags that hactl sets for its own balancers, checks and etcd members.
func withoutOwn(command []string) []string {
	return slices.DeleteFunc(command, func(arg string) bool {
		return slices.ContainsFunc([]string{"--shutdown-", "--goaway-chance=", "--request-timeout=", "--etcd-healthcheck-", "--etcd-readycheck-", "--etcd-servers="},
			func(own string) bool { return strings.HasPrefix(arg, own) })
	})
}

// elected makes a component use its own leader election, with its defaults.
func elected(command []string) []string {
	i := slices.Index(command, "--leader-elect=false")
	command[i] = "--leader-elect=true"
	return command
}

// etcd returns the command line of the master's member, with the flags that kubeadm sets.
func (m *masters) etcd(self config.Master) []string {
	var cluster []string
	for _, o := range m.config.Masters {
		cluster = append(cluster, o.Name+"="+o.EtcdPeerURL())
	}
	const keys = "/etc/kubernetes/pki/etcd/"
	return []string{
		peersDir + "/etcd", "--name=" + self.Name, "--data-dir=/var/lib/etcd", "--snapshot-count=10000",
		"--listen-client-urls=" + self.EtcdClientURL(), "--advertise-client-urls=" + self.EtcdClientURL(),
		"--listen-peer-urls=" + self.EtcdPeerURL(), "--initial-advertise-peer-urls=" + self.EtcdPeerURL(), "--initial-cluster=" + strings.Join(cluster, ","),
		"--client-cert-auth=true", "--trusted-ca-file=" + keys + "ca.crt", "--cert-file=" + keys + "server.crt", "--key-file=" + keys + "server.key",
		"--peer-client-cert-auth=true", "--peer-trusted-ca-file=" + keys + "ca.crt", "--peer-cert-file=" + keys + "peer.crt", "--peer-key-file=" + keys + "peer.key",
	}
}

func (r reference) where(ctx context.Context, part string) (string, error) {
	if part == balancerPart {
		for _, host := range names {
			if r.hasAddress(ctx, host) == nil {
				return host, nil
			}
		}
		return "", errors.New("no master has the virtual address")
	}
	return r.holder(ctx, part)
}

// hasAddress returns nil if the master has the virtual address.
func (r reference) hasAddress(ctx context.Context, host string) error {
	out, err := r.Exec(ctx, host, "ip", "-o", "address", "show", "dev", "host0")
	if err == nil && !strings.Contains(out, virtual+"/") {
		err = fmt.Errorf("%s does not have the virtual address", host)
	}
	return err
}

// holder returns the master whose process holds the component's lease, and has renewed it lately.
func (r reference) holder(ctx context.Context, component string) (string, error) {
	var lease struct {
		Spec struct {
			HolderIdentity string
			RenewTime      time.Time
		}
	}
	if err := r.client.do(ctx, http.MethodGet, "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/"+component, nil, &lease); err != nil {
		return "", err
	}
	host, _, _ := strings.Cut(lease.Spec.HolderIdentity, "_")
	if age := time.Since(lease.Spec.RenewTime); age > 4*time.Second { // it renews every 2 s
		return "", fmt.Errorf("%s has not renewed the lease of %s for %v", host, component, age)
	}
	return host, nil
}

// ready returns nil if all members, API servers and HAProxys work, and the address is on the first
// master again, which has the highest priority.
func (r reference) ready(ctx context.Context) error {
	if _, err := r.leader(ctx); err != nil {
		return err
	}
	if err := r.hasAddress(ctx, names[0]); err != nil {
		return err
	}
	if err := r.Each(names, func(h *hosts.Host) error { return r.balanced(ctx, h.Name()) }); err != nil {
		return err
	}
	for _, component := range []string{schedulerPart, config.KubeControllerManager} {
		if _, err := r.holder(ctx, component); err != nil {
			return err
		}
	}
	return nil
}

// balanced returns nil if the HAProxy on the host uses all API servers.
func (r reference) balanced(ctx context.Context, host string) error {
	// The proxy's name, the server's name and its state are the columns 1, 2 and 18.
	out, err := r.Exec(ctx, host, "sh", "-c", `echo "@1 show stat" | socat - /run/haproxy-master.sock | cut -d, -f1,2,18`)
	if err != nil {
		return err
	}
	for _, server := range names {
		if !strings.Contains(out, "apiserverbackend,"+server+",UP") {
			return fmt.Errorf("%s's HAProxy does not use %s: %s", host, server, out)
		}
	}
	return nil
}

// settle has nothing to wait for: all terms are alike.
func (r reference) settle(context.Context) error { return nil }

// resumed has nothing to do: components that have lost their lease end, and are started again.
func (r reference) resumed(context.Context, string) error { return nil }
