// Package kubeadm lets the real kubeadm make a cluster in the lab, as its guide to high availability
// describes: stacked etcd, with keepalived and HAProxy on the masters. The cluster has no add-ons; each
// node has its own pod network. The tests here are those of hactl adopt.
package kubeadm

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hactl/hactl/test/hostcluster"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/node"
	"github.com/hactl/hactl/test/programs"
	"github.com/hactl/hactl/test/whole"
)

// The control-plane endpoint: keepalived's address, and HAProxy's port.
const (
	VIP      = "10.245.1.250"
	Endpoint = VIP + ":8443"
)

// Cluster is a lab with kubeadm's cluster. Its hosts also have hactl's binaries, but none of its files.
type Cluster struct {
	*whole.Cluster
	Version string // of Kubernetes
}

// Etcd chooses the release in etcd's image, whatever its tag says: programs.Peers or programs.OldEtcd.
type Etcd = func(root string) (programs.Set, error)

// archives is where the hosts see the images.
const archives = "/opt/images"

// Boot boots the hosts, of which kubeadm leaves the spares alone. dir is for the images, and must last as
// long as the lab. The caller must call Down.
func Boot(ctx context.Context, dir string, etcd Etcd, masters, workers, spares []string) (*Cluster, error) {
	root, err := programs.FindRoot(".")
	if err != nil {
		return nil, err
	}
	cfg := hosts.Config{Names: slices.Concat(masters, workers, spares)}
	version, err := Equip(ctx, dir, etcd, &cfg)
	if err != nil {
		return nil, err
	}
	lab, err := hostcluster.Up(ctx, filepath.Join(root, "bin"), cfg)
	if err != nil {
		return nil, err
	}
	return &Cluster{&whole.Cluster{Cluster: lab, Masters: masters, Workers: workers}, version}, nil
}

// Equip gives hosts what kubeadm needs, and nothing of hactl. It returns the version of Kubernetes.
func Equip(ctx context.Context, dir string, etcd Etcd, cfg *hosts.Config) (version string, err error) {
	bin, version, err := programs.Find(ctx, programs.Kubeadm)
	if err != nil {
		return "", err
	}
	cfg.Routed, cfg.Packages = true, append(cfg.Packages, "curl", "haproxy", "keepalived")
	cfg.Binds = append(cfg.Binds, hosts.Bind{Source: filepath.Join(bin, "kubeadm"), Target: "/usr/bin/kubeadm"}, hosts.Bind{Source: dir, Target: archives})
	return version, errors.Join(node.Equip(ctx, cfg), writeImages(ctx, dir, version, etcd))
}

// writeImages writes podwork.tar and control-plane.tar.
func writeImages(ctx context.Context, dir, version string, etcd Etcd) error {
	image := func(name, tag string, set func(string) (programs.Set, error)) images.Image {
		return images.Image{Name: "registry.k8s.io/" + name + ":" + tag, Programs: map[string]images.Source{"/usr/local/bin/" + name: images.From(set, name)}}
	}
	all, err := images.Upstream("registry.k8s.io/pause:3.10.2")
	if err != nil {
		return err
	}
	all = append(all, image("etcd", "3.7.0-0", etcd))
	for _, name := range []string{"kube-apiserver", "kube-controller-manager", "kube-scheduler"} {
		all = append(all, image(name, version, programs.Kube))
	}
	built, err := images.Build(ctx, all...)
	if err != nil {
		return err
	}
	_, err = node.Image(ctx, dir)
	return errors.Join(err, images.WriteArchive(filepath.Join(dir, "control-plane.tar"), built...), images.WriteArchive(filepath.Join(dir, "pause.tar"), built[0]))
}

// Start runs kubeadm init on the first master, and kubeadm join on the other masters and the workers. dir is that of Boot.
func (c *Cluster) Start(ctx context.Context, dir string) error {
	key := make([]byte, 32)
	_, _ = rand.Read(key)
	token := strings.ToLower(rand.Text()[:6] + "." + rand.Text()[:16])
	nodes := slices.Concat(c.Masters, c.Workers)
	err := c.Each(nodes, func(h *hosts.Host) error {
		if err := node.Install(ctx, h, node.Options{Image: filepath.Join(dir, "podwork.tar")}); err != nil {
			return err
		}
		files, script := c.files(h, token, hex.EncodeToString(key))
		for name, text := range files {
			if err := h.WriteFile(ctx, name, []byte(text), 0o644); err != nil {
				return err
			}
		}
		_, err := h.Exec(ctx, "sh", "-ec", script)
		return err
	})
	if err != nil {
		return err
	}
	kubeadm := func(host string, args ...string) error {
		out, err := c.Exec(ctx, host, append([]string{"kubeadm", "--config=" + configFile}, args...)...)
		if err != nil {
			return fmt.Errorf("%w\n%s", err, out)
		}
		return nil
	}
	if err := kubeadm(c.Masters[0], "init", "--upload-certs", "--skip-phases=preflight,addon"); err != nil {
		return err
	}
	for _, name := range nodes[1:] { // etcd takes one learner at a time
		if err := kubeadm(name, "join", "--skip-phases=preflight"); err != nil {
			return err
		}
	}
	return nil
}

const configFile = "/root/kubeadm.yaml"

// files returns what the administrator writes on a host, and the script that starts its services.
func (c *Cluster) files(h *hosts.Host, token, key string) (files map[string]string, script string) {
	script = "systemctl enable -q --now containerd; systemctl enable -q kubelet; systemctl disable -q --now haproxy keepalived\n"
	machine := fmt.Sprintf("nodeRegistration: {imagePullPolicy: Never, kubeletExtraArgs: [{name: node-ip, value: %s}]}\n", h.Address())
	join := fmt.Sprintf(joinConfig, Endpoint, token) + machine
	at := slices.Index(c.Masters, h.Name())
	if at < 0 {
		return map[string]string{configFile: join}, script + "ctr -n k8s.io images import " + archives + "/pause.tar"
	}
	haproxy := haproxyConfig
	for _, m := range c.Hosts()[:len(c.Masters)] {
		haproxy += fmt.Sprintf("    server %s %s:6443 check verify none\n", m.Name(), m.Address())
	}
	files = map[string]string{
		configFile:                        join + fmt.Sprintf("controlPlane: {certificateKey: %q, localAPIEndpoint: {advertiseAddress: %s}}\n", key, h.Address()),
		"/etc/haproxy/haproxy.cfg":        haproxy,
		"/etc/keepalived/keepalived.conf": fmt.Sprintf(keepalivedConfig, 110-at, VIP),
	}
	if at == 0 {
		files[configFile] = fmt.Sprintf(initConfig, token, key, h.Address(), machine, c.Version, Endpoint) + node.KubeletSettings
	}
	return files, script + "ctr -n k8s.io images import " + archives + "/control-plane.tar; systemctl enable -q --now haproxy keepalived"
}

const initConfig = `apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
bootstrapTokens: [{token: %q}]
certificateKey: %q
localAPIEndpoint: {advertiseAddress: %s}
%s---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: %s
controlPlaneEndpoint: %s
networking: {podSubnet: 10.244.0.0/16}
apiServer: {extraArgs: [{name: etcd-compaction-interval, value: 20s}]} # the encryption waits for two
dns: {disabled: true}
proxy: {disabled: true}
---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
resolvConf: ""
`

const joinConfig = `apiVersion: kubeadm.k8s.io/v1beta4
kind: JoinConfiguration
discovery: {bootstrapToken: {apiServerEndpoint: %q, token: %q, unsafeSkipCAVerification: true}}
`

// haproxyConfig has the guide's settings, except that it checks every second instead of every ten.
const haproxyConfig = `defaults
    mode tcp
    option redispatch
    retries 1
    timeout connect 5s
    timeout client 35s
    timeout server 35s
    timeout check 10s

frontend apiserver
    bind *:8443
    default_backend apiserver

backend apiserver
    option httpchk
    http-check connect ssl
    http-check send meth GET uri /healthz
    http-check expect status 200
    balance roundrobin
    default-server inter 1s rise 2 fall 2
`

const keepalivedConfig = `vrrp_instance api {
    state BACKUP
    interface host0
    virtual_router_id 51
    priority %d
    virtual_ipaddress {
        %s
    }
}
`
