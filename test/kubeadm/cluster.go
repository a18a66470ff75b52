// Package kubeadm lets the real kubeadm make a cluster in the lab, as its guide to high availability
// describes: stacked etcd, with keepalived and HAProxy on the masters. The tests here are those of hactl adopt.
package kubeadm

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/hactl/hactl/internal/kube/binaries"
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

// Options describe a cluster.
type Options struct {
	Release Release
	// Complete adds kubeadm's kube-proxy and CoreDNS, a network among the nodes' pods, node names with dots,
	// a proxy in kubeadm's environment, and a disk for etcd. A host's reboot ends its pods' routes.
	Complete bool
	// Audit gives the API servers an audit policy and an audit log, as Kubernetes' guide to auditing does.
	Audit bool
	// Detach keeps the lab until Down is called.
	Detach bool
}

// Cluster is a lab with kubeadm's cluster. Its hosts also have hactl's binaries, but none of its files.
type Cluster struct {
	*whole.Cluster
	Options
	Version string // of Kubernetes
}

const (
	archives = "/opt/images" // where the hosts see the images
	disk     = "/srv/disk"
	proxyURL = "http://10.245.1.1:3128" // nothing listens there, so a connection that takes this way fails
)

// The files of Options.Audit. The policy is where hactl would write its own.
const (
	auditPolicy = "/etc/kubernetes/audit-policy.yaml"
	auditDir    = "/var/log/kubernetes/audit"
)

// Boot boots the hosts, of which kubeadm leaves the spares alone. dir is for images and programs, and must last
// as long as the lab. The caller must call Down.
func Boot(ctx context.Context, dir string, o Options, masters, workers, spares []string) (*Cluster, error) {
	cfg := hosts.Config{Names: slices.Concat(masters, workers, spares), Detach: o.Detach}
	version, err := Equip(ctx, dir, o, &cfg)
	if err != nil {
		return nil, err
	}
	bin := filepath.Join(dir, "bin")
	if err := copyPrograms(ctx, bin, o.Release); err != nil {
		return nil, err
	}
	lab, err := hostcluster.Up(ctx, bin, cfg)
	if err != nil {
		return nil, err
	}
	return &Cluster{&whole.Cluster{Cluster: lab, Masters: masters, Workers: workers}, o, version}, nil
}

// copyPrograms fills bin like that of this clone, but with the release's binaries.
func copyPrograms(ctx context.Context, bin string, r Release) error {
	root, err := programs.FindRoot(".")
	if err != nil {
		return err
	}
	files := map[string]string{"hactl": filepath.Join(root, "bin", "hactl"), "podmaster": filepath.Join(root, "bin", "podmaster")}
	for _, name := range binaries.Names() {
		if files["kube/"+name], err = r.Program(name)(ctx); err != nil {
			return err
		}
	}
	for name, source := range files {
		if out, err := exec.CommandContext(ctx, "install", "-D", source, filepath.Join(bin, name)).CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
	}
	return nil
}

// Equip gives hosts what kubeadm needs, and nothing of hactl. It returns the version of Kubernetes.
func Equip(ctx context.Context, dir string, o Options, cfg *hosts.Config) (version string, err error) {
	kubeadm, err1 := o.Release.Program("kubeadm")(ctx)
	kubelet, err2 := o.Release.Program("kubelet")(ctx)
	if err := errors.Join(err1, err2); err != nil {
		return "", err
	}
	out, err := exec.CommandContext(ctx, kubeadm, "version", "-o", "short").Output()
	if err != nil {
		return "", err
	}
	version = strings.TrimSpace(string(out))
	if out, err = exec.CommandContext(ctx, kubeadm, "config", "images", "list", "--kubernetes-version", version).Output(); err != nil {
		return "", err
	}
	cfg.Routed, cfg.Packages, cfg.Volumes = true, append(cfg.Packages, "curl", "haproxy", "keepalived", "nftables"), append(cfg.Volumes, disk)
	cfg.Binds = append(cfg.Binds, hosts.Bind{Source: kubeadm, Target: "/usr/bin/kubeadm"}, hosts.Bind{Source: dir, Target: archives})
	node.EquipWith(cfg, kubelet)
	return version, o.writeImages(ctx, dir, strings.Fields(string(out)))
}

// writeImages writes podwork.tar, and the named images to control-plane.tar and node.tar.
func (o Options) writeImages(ctx context.Context, dir string, names []string) error {
	files := map[string][]images.Image{}
	for _, name := range names {
		program, _, _ := strings.Cut(path.Base(name), ":")
		source := o.Release.Program(program)
		if program == "etcd" {
			source = o.Release.Etcd
		}
		switch upstream, err := images.Upstream(name); {
		case err != nil:
			image := images.Image{Name: name, Programs: map[string]images.Source{"/usr/local/bin/" + program: source}, Debian: images.Loader()}
			files["control-plane.tar"] = append(files["control-plane.tar"], image)
		case program == "pause" || o.Complete:
			image := upstream[0]
			switch program {
			case "kube-proxy":
				image.Programs["/kube-proxy"] = source
			case "coredns":
				image.User = "" // the lab's program has no file capability for port 53
			}
			files["node.tar"] = append(files["node.tar"], image)
		}
	}
	for file, all := range files {
		built, err := images.Build(ctx, all...)
		if err != nil {
			return err
		}
		if err := images.WriteArchive(filepath.Join(dir, file), built...); err != nil {
			return err
		}
	}
	_, err := node.Image(ctx, dir)
	return err
}

// NodeName is the name of a host's node.
func (c *Cluster) NodeName(host string) string {
	if c.Complete {
		return host + ".example.test"
	}
	return host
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
		argv := []string{"env"}
		if c.Complete {
			argv = append(argv, "http_proxy="+proxyURL, "https_proxy="+proxyURL, "no_proxy=localhost,10.245.0.0/16,10.244.0.0/16,10.96.0.0/12,.svc,"+c.NodeName(host))
		}
		out, err := c.Exec(ctx, host, slices.Concat(argv, []string{"kubeadm", "--config=" + configFile}, args)...)
		if err != nil {
			return fmt.Errorf("%w\n%s", err, out)
		}
		return nil
	}
	if err := kubeadm(c.Masters[0], "init", "--upload-certs", "--skip-phases=preflight"); err != nil {
		return err
	}
	var learner sync.Mutex // etcd takes one at a time
	err = c.Each(nodes[1:], func(h *hosts.Host) error {
		if slices.Contains(c.Masters, h.Name()) {
			learner.Lock()
			defer learner.Unlock()
		}
		return kubeadm(h.Name(), "join", "--skip-phases=preflight")
	})
	if err != nil {
		return err
	}
	if c.Complete {
		return c.connectPods(ctx, nodes)
	}
	return nil
}

const configFile = "/root/kubeadm.yaml"

// files returns what the administrator writes on a host, and the script that starts its services.
func (c *Cluster) files(h *hosts.Host, token, key string) (files map[string]string, script string) {
	script = "systemctl enable -q --now containerd; systemctl enable -q kubelet; systemctl disable -q --now haproxy keepalived\n"
	script += "ctr -n k8s.io images import " + archives + "/node.tar\n"
	if c.Complete {
		script = "rm " + cniFile + "; hostname " + c.NodeName(h.Name()) + "\n" + script
	}
	machine := fmt.Sprintf("nodeRegistration: {imagePullPolicy: Never, kubeletExtraArgs: [{name: node-ip, value: %s}, {name: hostname-override, value: %s}]}\n",
		h.Address(), c.NodeName(h.Name()))
	join := fmt.Sprintf(joinConfig, Endpoint, token) + machine
	at := slices.Index(c.Masters, h.Name())
	if at < 0 {
		return map[string]string{configFile: join}, script
	}
	if c.Complete {
		script += "mkdir " + disk + "/lost+found\n"
		if at == len(c.Masters)-1 {
			script += "mkdir -m 700 " + disk + "/etcd; ln -s " + disk + "/etcd /var/lib/etcd\n"
		} else {
			script += "mkdir /var/lib/etcd; echo " + disk + " /var/lib/etcd none bind >>/etc/fstab; mount /var/lib/etcd\n"
		}
	}
	haproxy := haproxyConfig
	for _, m := range c.Hosts()[:len(c.Masters)] {
		haproxy += fmt.Sprintf("    server %s %s:6443 check verify none\n", m.Name(), m.Address())
	}
	files = map[string]string{
		configFile:                        join + fmt.Sprintf("controlPlane: {certificateKey: %q, localAPIEndpoint: {advertiseAddress: %s}}\n", key, h.Address()),
		"/etc/haproxy/haproxy.cfg":        haproxy,
		"/etc/keepalived/keepalived.conf": fmt.Sprintf(keepalivedConfig, 100+at, VIP), // the last master has it, and the first leads etcd
	}
	audit := ""
	if c.Audit {
		files[auditPolicy], audit = auditRules, auditConfig
		script += "chmod 600 " + auditPolicy + "\n"
	}
	if at == 0 {
		files[configFile] = fmt.Sprintf(initConfig, token, key, h.Address(), machine, c.Version, Endpoint, !c.Complete, audit) + node.KubeletSettings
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
apiServer:
  extraArgs:
    - {name: etcd-compaction-interval, value: 10s} # the encryption waits for two
%[8]sdns: {disabled: %[7]t}
proxy: {disabled: %[7]t}
---
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
conntrack: {maxPerCore: 0} # the table belongs to the whole machine
oomScoreAdj: 0
---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
featureGates: {KubeletCrashLoopBackOffMax: true} # for the lab's settings; before 1.35 it is off
`

// auditConfig continues the API server's flags in initConfig.
const auditConfig = `    - {name: audit-policy-file, value: ` + auditPolicy + `}
    - {name: audit-log-path, value: ` + auditDir + `/audit.log}
  extraVolumes:
    - {name: audit, hostPath: ` + auditPolicy + `, mountPath: ` + auditPolicy + `, readOnly: true, pathType: File}
    - {name: audit-log, hostPath: ` + auditDir + `, mountPath: ` + auditDir + `, pathType: DirectoryOrCreate}
`

const auditRules = `apiVersion: audit.k8s.io/v1
kind: Policy
rules: [{level: Metadata, verbs: [create], resources: [{group: "", resources: [secrets]}]}]
`

const joinConfig = `apiVersion: kubeadm.k8s.io/v1beta4
kind: JoinConfiguration
discovery: {bootstrapToken: {apiServerEndpoint: %q, token: %q, unsafeSkipCAVerification: true}}
`

// haproxyConfig has the guide's settings, except that it notices a failure after two seconds instead of six.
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
