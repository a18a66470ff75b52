package worker

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/validation"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/lenient"
	"github.com/hactl/hactl/internal/config/kubeletconf"
	"github.com/hactl/hactl/internal/config/layout"
)

// Names of kubelet's unit, and of our drop-in, which applies after kubeadm's 10-kubeadm.conf.
const (
	kubeletUnit = "kubelet.service"
	dropIn      = kubeletUnit + ".d/20-hactl.conf"
)

// kubeletMark is the first line of the kubelet's files that hactl writes.
const kubeletMark = "# Made by hactl join --worker"

func kubeletConfigFile(l layout.Layout) string { return l.Under("/var/lib/kubelet/config.yaml") }

// OwnSettings is the path of this machine's own kubelet settings: a KubeletConfiguration that is
// merged over the cluster's.
func OwnSettings(l layout.Layout) string { return l.Under("/etc/hactl/kubelet.yaml") }

type object = map[string]any

// readOwn reads the machine's own settings. It is no error if there are none.
func readOwn(l layout.Layout) (object, error) {
	file := OwnSettings(l)
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var own object
	if err == nil {
		err = withPastingMistake(lenient.Text(text), yaml.UnmarshalStrict([]byte(lenient.Text(text)), &own))
	}
	if err == nil {
		_, err = kubeletconf.CheckFields(own)
	}
	if err != nil {
		return nil, exitcode.Errorf(exitcode.Usage, "%s: %w", file, err).WithHint("correct it; the fields are those of KubeletConfiguration, such as maxPods: 50")
	}
	return own, nil
}

// machine is what the kubelet must know about its machine.
type machine struct {
	socket   string // of the container runtime
	driver   string // the cgroup driver; empty: use the cluster's setting
	resolv   string // file with the name servers for pods; empty: the default
	taints   []taint
	derived  object        // from cluster.yaml: see joining.Settings.KubeletFields
	reserved object        // what pods must leave to the control plane; nil: there is none
	grace    time.Duration // how long a shutdown waits for the pods, unless the user's settings say otherwise
}

func (m machine) settings() object {
	here := object{"containerRuntimeEndpoint": "unix://" + m.socket}
	maps.Copy(here, m.derived)
	if m.driver != "" {
		here["cgroupDriver"] = m.driver
	}
	if m.resolv != "" {
		here["resolvConf"] = m.resolv
	}
	if len(m.taints) > 0 {
		here["registerWithTaints"] = m.taints
	}
	if m.reserved != nil {
		here["kubeReserved"] = m.reserved
	}
	return here
}

func decodeSettings(text []byte) (settings object, err error) {
	err = yaml.Unmarshal([]byte(lenient.Text(text)), &settings)
	return settings, err
}

// kubeletConfiguration merges the machine's properties over the cluster's settings, and the
// machine's own settings, from readOwn, over both.
func kubeletConfiguration(base []byte, m machine, own object) ([]byte, error) {
	cluster, err := decodeSettings(base)
	if err == nil {
		_, err = kubeletconf.CheckFields(kubeletconf.Merge(cluster, own)) // own may replace a wrong value
	}
	if err != nil {
		return nil, exitcode.Errorf(exitcode.Usage, "the cluster's kubelet settings: %w", err).WithHint("kubectl -n kube-system edit configmap kubelet-config")
	}
	c := kubeletconf.Merge(kubeletconf.Merge(cluster, m.settings()), own)
	if err := kubeletconf.CheckThresholds(c); err != nil {
		return nil, exitcode.Errorf(exitcode.Usage, "the kubelet would not start: %w", err).
			WithHint("correct /etc/hactl/kubelet.yaml, or kubectl -n kube-system edit configmap kubelet-config")
	}
	if m.grace > 0 {
		c = withShutdown(c, m.grace)
	}
	text, err := yaml.Marshal(c)
	if err != nil {
		return nil, err
	}
	return append([]byte(kubeletMark+", which overwrites it; put your own settings into /etc/hactl/kubelet.yaml.\n"), text...), nil
}

// taint is a taint of a node.
type taint struct {
	Key    string `json:"key"`
	Value  string `json:"value,omitempty"`
	Effect string `json:"effect"`
}

var (
	qualified = regexp.MustCompile(`^([a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$`)
	valued    = regexp.MustCompile(`^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$`)
)

// parseTaints reads taints as kubectl writes them: KEY[=VALUE]:EFFECT.
func parseTaints(texts []string) ([]taint, error) {
	var taints []taint
	for _, text := range texts {
		rest, effect, _ := strings.Cut(text, ":")
		key, value, _ := strings.Cut(rest, "=")
		if !qualified.MatchString(key) || !valued.MatchString(value) || !slices.Contains([]string{"NoSchedule", "PreferNoSchedule", "NoExecute"}, effect) {
			return nil, exitcode.Errorf(exitcode.Usage, "--taint %q: want KEY=VALUE:EFFECT, where the effect is NoSchedule, PreferNoSchedule or NoExecute", text).
				WithHint("--taint dedicated=gpu:NoSchedule")
		}
		taints = append(taints, taint{key, value, effect})
	}
	return taints, nil
}

// checkLabels rejects invalid labels, and those that a node may not set on itself.
func checkLabels(labels []string) error {
	for _, text := range labels {
		key, value, ok := strings.Cut(text, "=")
		if !ok || !qualified.MatchString(key) || !valued.MatchString(value) {
			return exitcode.Errorf(exitcode.Usage, "--label %q: want KEY=VALUE", text).WithHint("--label disk=ssd")
		}
		if !mayLabelItself(key) {
			return exitcode.Errorf(exitcode.Usage, "--label %s: Kubernetes does not allow nodes to set this label themselves", text).
				WithHint("afterwards, on a master: kubectl label node NAME %s", text)
		}
	}
	return nil
}

// kubernetesLabels are labels with a prefix of Kubernetes that a node may set on itself
// (k8s.io/kubelet/pkg/apis).
var kubernetesLabels = []string{
	"kubernetes.io/hostname", "kubernetes.io/os", "kubernetes.io/arch",
	"node.kubernetes.io/instance-type", "beta.kubernetes.io/instance-type", "beta.kubernetes.io/os", "beta.kubernetes.io/arch",
	"topology.kubernetes.io/zone", "topology.kubernetes.io/region", "failure-domain.beta.kubernetes.io/zone", "failure-domain.beta.kubernetes.io/region",
}

func mayLabelItself(key string) bool {
	prefix, _, ok := strings.Cut(key, "/")
	of := func(domain string) bool { return prefix == domain || strings.HasSuffix(prefix, "."+domain) }
	switch {
	case !ok, !of("kubernetes.io") && !of("k8s.io"):
		return true
	case of("kubelet.kubernetes.io"), of("node.kubernetes.io"):
		return true
	}
	return slices.Contains(kubernetesLabels, key)
}

const nameFlag = "--hostname-override="

// service returns the systemd drop-in that tells kubelet where its files are. It always has the node's
// name, because cloud-init or DHCP may rename the host, and the kubelet's certificate would no longer fit.
func service(l layout.Layout, program string, r Record, flags ...string) []byte {
	args := []string{
		program, "--bootstrap-kubeconfig=" + l.Kubeconfig("bootstrap-kubelet"), "--kubeconfig=" + l.Kubeconfig("kubelet"),
		"--config=" + kubeletConfigFile(l), nameFlag + r.Node,
	}
	if len(r.Labels) > 0 {
		args = append(args, "--node-labels="+strings.Join(r.Labels, ","))
	}
	return fmt.Appendf(nil, `%s, which overwrites it; put further flags into KUBELET_EXTRA_ARGS in /etc/default/kubelet.
[Unit]
Wants=network-online.target
After=network-online.target hactl-lb.service containerd.service crio.service cri-docker.service

[Service]
EnvironmentFile=-/etc/default/kubelet
EnvironmentFile=-/etc/sysconfig/kubelet
ExecStart=
ExecStart=%s $KUBELET_EXTRA_ARGS
`, kubeletMark, strings.Join(append(args, flags...), " "))
}

// placeDropIn writes the drop-in. Earlier releases left out the node's name if it was the host's. Adding it
// changes nothing for the running kubelet, so the file keeps its time, and the kubelet is not restarted.
func (r *run) placeDropIn() error {
	file, text := dropInFile(r.cfg.Layout), service(r.cfg.Layout, r.kubelet, r.record, r.kubeletFlags()...)
	old, _ := os.ReadFile(file)
	before, missing := os.Stat(file)
	if err := r.place(file, text, 0o644, kubeletMark); err != nil {
		return err
	}
	host, _ := os.Hostname()
	if missing == nil && strings.EqualFold(host, r.record.Node) && string(old) == strings.Replace(string(text), " "+nameFlag+r.record.Node, "", 1) {
		return os.Chtimes(file, before.ModTime(), before.ModTime())
	}
	return nil
}

// unit returns a unit file for machines that only have the program.
func unit(program string) []byte {
	return fmt.Appendf(nil, `# Rendered by hactl; changes are lost.
[Unit]
Description=kubelet: the Kubernetes node agent
Documentation=https://kubernetes.io/docs/
StartLimitIntervalSec=0

[Service]
ExecStart=%s
Restart=always
RestartSec=10

[Install]
WantedBy=multi-user.target
`, program)
}

// resolvConf returns the file with the real name servers if systemd-resolved answers on the
// loopback address, which pods cannot reach.
func resolvConf(l layout.Layout) string {
	real := l.Under("/run/systemd/resolve/resolv.conf")
	text, err := os.ReadFile(l.Under("/etc/resolv.conf"))
	if _, there := os.Stat(real); err != nil || there != nil || !strings.Contains(string(text), "127.0.0.53") {
		return ""
	}
	return real
}

// dropInFile is the path of the drop-in.
func dropInFile(l layout.Layout) string {
	return filepath.Join(l.Under("/etc/systemd/system"), dropIn)
}

// nameOf returns the node's name: the one wanted, else the one it had, else the host's.
func nameOf(wanted, had string) (string, error) {
	host, err := os.Hostname()
	if err != nil {
		return "", err
	}
	name := cmp.Or(wanted, had, strings.ToLower(host))
	if len(validation.IsDNS1123Subdomain(name)) > 0 {
		return "", exitcode.Errorf(exitcode.Usage, "%q cannot be the name of a node: want lower-case letters, digits, - and .", name).WithHint("--name NAME")
	}
	return name, nil
}

// shutdownFields are the kubelet's settings for the shutdown of its machine. It refuses to start with most mixtures of them.
var shutdownFields = []string{"shutdownGracePeriod", "shutdownGracePeriodCriticalPods", "shutdownGracePeriodByPodPriority"}

// withShutdown returns settings with which the kubelet delays a shutdown until its pods have stopped, unless they
// already say anything about that.
//
// The kubelet ends those pods for good, so their replacements may start on other nodes. That is why it is no default.
func withShutdown(settings object, grace time.Duration) object {
	gates, _ := settings["featureGates"].(object)
	if gates["GracefulNodeShutdown"] == false || gates["AllBeta"] == false ||
		slices.ContainsFunc(shutdownFields, func(field string) bool { return settings[field] != nil }) {
		return settings
	}
	critical := (grace / 6).Truncate(time.Second)
	return kubeletconf.Merge(settings, object{"shutdownGracePeriod": grace.String(), "shutdownGracePeriodCriticalPods": critical.String()})
}
