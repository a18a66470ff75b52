package node

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"

	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/programs"
)

// The units that Install installs but does not enable.
const (
	Kubelet = "kubelet.service"
	Runtime = "containerd.service"
)

// StaticPods is the default folder for manifests of static pods.
const StaticPods = "/etc/kubernetes/manifests"

// Equip adds what nodes need to a lab's configuration: packages, system calls, and the kubelet,
// which it builds if it is not in the cache.
func Equip(ctx context.Context, cfg *hosts.Config) error {
	dir, _, err := programs.Find(ctx, programs.Node)
	if err == nil {
		EquipWith(cfg, filepath.Join(dir, "kubelet"))
	}
	return err
}

// EquipWith is Equip with another kubelet.
func EquipWith(cfg *hosts.Config, kubelet string) {
	equipRuntime(cfg)
	cfg.Packages = append(cfg.Packages, "containernetworking-plugins")
	cfg.Binds = append(cfg.Binds, hosts.Bind{Source: kubelet, Target: "/usr/bin/kubelet"})
}

// equipRuntime adds what containerd needs.
func equipRuntime(cfg *hosts.Config) {
	cfg.Packages = append(cfg.Packages, "containerd", "runc")
	// runc needs these system calls, which systemd-nspawn does not allow by default.
	cfg.NspawnArgs = append(cfg.NspawnArgs, "--system-call-filter=@keyring bpf")
	// A host's disk is an overlay, on which containerd could not make its own.
	cfg.Volumes = append(cfg.Volumes, "/var/lib/containerd")
}

// Options describe the node.
type Options struct {
	// Image is the archive from the function Image.
	Image string
	// StaticPods is the folder of manifests; default: the constant StaticPods.
	StaticPods string
	// Standalone means a kubelet without an API server. It only runs static pods, and answers
	// clients with the certificate PairCert on port 10250.
	Standalone bool
	// Config has additional lines for the KubeletConfiguration.
	Config string
	// Worker leaves the kubelet's configuration to hactl join --worker. Settings that the lab's
	// hosts need are in the machine's own file.
	Worker bool
}

// Install installs a kubelet and a container runtime on h, and leaves both disabled and stopped.
// The kubelet reads /var/lib/kubelet/config.yaml and, unless it is standalone,
// /etc/kubernetes/kubelet.conf or bootstrap-kubelet.conf.
func Install(ctx context.Context, h *hosts.Host, o Options) error {
	o.StaticPods = cmp.Or(o.StaticPods, StaticPods)
	files, err := nodeFiles(o)
	if err != nil {
		return err
	}
	if err := write(ctx, h, files); err != nil {
		return err
	}
	const image = "/var/lib/podwork.tar"
	if err := h.CopyTo(ctx, o.Image, image); err != nil {
		return fmt.Errorf("node %s: %w", h.Name(), err)
	}
	// The installation of the package has enabled containerd.
	script := `set -e
systemctl daemon-reload
systemd-tmpfiles --create /etc/tmpfiles.d/static-pods.conf
systemctl start containerd
ctr --namespace k8s.io images import "$1"
systemctl disable -q --now containerd kubelet`
	if _, err := h.Exec(ctx, "bash", "-c", script, "install", image); err != nil {
		return fmt.Errorf("node %s: %w", h.Name(), err)
	}
	return nil
}

type file struct {
	name string
	mode fs.FileMode
	data []byte
}

func text(name, text string, mode fs.FileMode) file { return file{name, mode, []byte(text)} }

func write(ctx context.Context, h *hosts.Host, files []file) error {
	for _, f := range files {
		if err := h.WriteFile(ctx, f.name, f.data, f.mode); err != nil {
			return fmt.Errorf("node %s: %w", h.Name(), err)
		}
	}
	return nil
}

// labFiles returns the files that every node of the lab has.
func labFiles() []file {
	return []file{
		text("/etc/systemd/system/kubelet.service.d/lab.conf", labDropIn, 0o644),
		text("/usr/local/sbin/lab-node", labScript, 0o755),
		text("/etc/systemd/system/lab-end-pods.service", endPodsUnit, 0o644),
		text("/etc/systemd/system/final.target.d/lab.conf", "[Unit]\nWants=lab-end-pods.service\n", 0o644),
	}
}

// nodeFiles returns the files of a node.
func nodeFiles(o Options) ([]file, error) {
	config, place := fmt.Sprintf(kubeletConfig, o.StaticPods)+noLimits+labConfig+o.Config, "/var/lib/kubelet/config.yaml"
	if o.Worker {
		config, place = noLimits+labConfig+o.Config, ownConfig
	}
	files := append(labFiles(),
		text("/etc/containerd/config.toml", fmt.Sprintf(containerdConfig, fmt.Sprintf("  sandbox_image = %q\n", ImageName)+noCgroups), 0o644),
		text("/etc/cni/net.d/10-lab.conflist", cniConfig, 0o644),
		text("/usr/lib/systemd/system/kubelet.service", kubeletUnit, 0o644),
		text("/usr/lib/systemd/system/kubelet.service.d/10-kubeadm.conf", kubeadmDropIn, 0o644),
		text("/etc/tmpfiles.d/static-pods.conf", "d "+o.StaticPods+" 0700\n", 0o644), // the folder may be below /run
	)
	if o.Standalone {
		cert, key, err := Pair()
		if err != nil {
			return nil, err
		}
		config += fmt.Sprintf(standaloneConfig, PairCert, PairKey)
		files = append(files, file{PairCert, 0o644, cert}, file{PairKey, 0o600, key},
			text("/etc/default/kubelet", "KUBELET_KUBECONFIG_ARGS=\n", 0o644))
	}
	return append(files, text(place, config, 0o644)), nil
}

// Pod returns the manifest of a static pod that writes to a file on the host (see cmd/podwork),
// whose folder must exist. It continues for linger, such as "3s", after it was told to stop.
func Pod(name, log, linger string) string {
	return fmt.Sprintf(podManifest, name, ImageName, path.Base(log), linger, path.Dir(log))
}

const podManifest = `apiVersion: v1
kind: Pod
metadata: {name: %s, namespace: default}
spec:
  hostNetwork: true # no network of its own is needed, nor waited for
  terminationGracePeriodSeconds: 60
  containers:
  - name: work
    image: %s
    imagePullPolicy: Never
    command: [/podwork, work, /log/%s, %s]
    volumeMounts: [{name: log, mountPath: /log}]
  volumes:
  - {name: log, hostPath: {path: %s, type: Directory}}
`

// kubelet.service and 10-kubeadm.conf are copies from Kubernetes' Debian packages.
const (
	kubeletUnit = `[Unit]
Description=kubelet: The Kubernetes Node Agent
Documentation=https://kubernetes.io/docs/
Wants=network-online.target
After=network-online.target

[Service]
ExecStart=/usr/bin/kubelet
Restart=always
StartLimitInterval=0
RestartSec=10

[Install]
WantedBy=multi-user.target
`
	kubeadmDropIn = `[Service]
Environment="KUBELET_KUBECONFIG_ARGS=--bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf --kubeconfig=/etc/kubernetes/kubelet.conf"
Environment="KUBELET_CONFIG_ARGS=--config=/var/lib/kubelet/config.yaml"
EnvironmentFile=-/var/lib/kubelet/kubeadm-flags.env
EnvironmentFile=-/etc/default/kubelet
ExecStart=
ExecStart=/usr/bin/kubelet $KUBELET_KUBECONFIG_ARGS $KUBELET_CONFIG_ARGS $KUBELET_KUBEADM_ARGS $KUBELET_EXTRA_ARGS
`
)

// labDropIn and labScript provide what kubelet requires but cannot create here: /proc/sys is
// read-only in the lab's hosts, and there is no /dev/kmsg.
const (
	labDropIn = `[Service]
ExecStartPre=/usr/local/sbin/lab-node
RestartSec=1
`
	labScript = `#!/bin/bash
set -eu
mkdir -p /run/lab-node
want() {
	test "$(cat "/proc/sys/$1")" = "$2" && return
	echo "$2" >"/run/lab-node/${1//\//-}"
	mount --bind "/run/lab-node/${1//\//-}" "/proc/sys/$1"
}
want vm/overcommit_memory 1
want vm/panic_on_oom 0
want kernel/panic 10
want kernel/panic_on_oops 1
want kernel/keys/root_maxkeys 1000000
want kernel/keys/root_maxbytes 25000000
test -e /dev/kmsg || ln -s null /dev/kmsg
`
)

// endPodsUnit kills the pods and what containerd's unit has left, after a shutdown has stopped all units.
// systemd would first wait 90 s for the processes that ignore SIGTERM.
const endPodsUnit = `[Unit]
DefaultDependencies=no
After=shutdown.target
Before=final.target

[Service]
Type=oneshot
ExecStart=-/bin/sh -c 'echo 1 >/sys/fs/cgroup/system.slice/containerd.service/cgroup.kill'
ExecStart=-/bin/sh -c 'echo 1 >/sys/fs/cgroup/kubepods/cgroup.kill'
`

const kubeletConfig = `apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
staticPodPath: %s
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
cgroupDriver: cgroupfs
`

// KubeletSettings are the lines of a KubeletConfiguration that a host needs after Install. kubeadm would
// drop an empty list.
const KubeletSettings = "cgroupDriver: cgroupfs\ncgroupsPerQOS: false\nenforceNodeAllocatable: [none]\n" + labConfig

// ownConfig is the file whose settings hactl adds to the kubelet's configuration.
const ownConfig = "/etc/hactl/kubelet.yaml"

// The settings of the kubelet and of containerd on a host whose control groups have no controllers.
const (
	noLimits  = "cgroupsPerQOS: false\nenforceNodeAllocatable: []\n"
	noCgroups = "  disable_cgroup = true\n"
)

// labConfig has the settings for the lab's hosts: no firewall rules, and no evictions because the
// machine's disk is full.
const labConfig = `failCgroupV1: false
failSwapOn: false
localStorageCapacityIsolation: false
makeIPTablesUtilChains: false
oomScoreAdj: 0
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: "0%", nodefs.available: "0%", nodefs.inodesFree: "0%", imagefs.available: "0%", imagefs.inodesFree: "0%"}
crashLoopBackOff: {maxContainerRestartPeriod: 1s}
`

// standaloneConfig is for a kubelet without an API server, which cannot ask who is authorized.
const standaloneConfig = `tlsCertFile: %[1]s
tlsPrivateKeyFile: %[2]s
authentication:
  anonymous: {enabled: false}
  webhook: {enabled: false}
  x509: {clientCAFile: %[1]s}
authorization: {mode: AlwaysAllow}
`

// containerdConfig is for hosts that have no AppArmor and cannot lower an OOM score.
const containerdConfig = `version = 2

[plugins."io.containerd.grpc.v1.cri"]
%s  disable_apparmor = true
  restrict_oom_score_adj = true

  [plugins."io.containerd.grpc.v1.cri".cni]
    bin_dir = "/usr/lib/cni"
    conf_dir = "/etc/cni/net.d"

  [plugins."io.containerd.grpc.v1.cri".containerd]
    [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
      runtime_type = "io.containerd.runc.v2"

      [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc.options]
        SystemdCgroup = false
`

const cniConfig = `{
  "cniVersion": "0.4.0",
  "name": "lab",
  "plugins": [{"type": "ptp", "ipam": {"type": "host-local", "ranges": [[{"subnet": "10.88.0.0/24"}]]}}]
}
`
