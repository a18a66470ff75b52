package worker

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/must"
)

// exported has the forms that kubeadm writes into the ConfigMap, and one of each other type.
const exported = `apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {webhook: {cacheTTL: 0s, enabled: true}}
clusterDNS: [10.96.0.10]
containerRuntimeEndpoint: ""
crashLoopBackOff: {}
evictionHard: {memory.available: 1Gi, nodefs.available: 10%}
failSwapOn: no
kubeReserved: null
logging: {flushFrequency: 0, options: {json: {infoBufferSize: "0"}}, verbosity: 0}
memoryThrottlingFactor: 0.8
podPidsLimit: 4194304
registerWithTaints: [{key: gpu, effect: NoSchedule}]
reservedMemory: [{numaNode: 0, limits: {memory: 1Gi}}]
staticPodURLHeader: {Accept: [a, b]}
`

func TestIgnoredKubeletSettingsAreNamed(t *testing.T) {
	const (
		unknown = " is no field of KubeletConfiguration that hactl knows; a kubelet that does not know it ignores it"
		unset   = " has no value, which unsets it; if you mean that, write null"
		second  = "only its first YAML document is read, and not what follows the line ---"
	)
	for text, want := range map[string]string{
		"":       "",
		exported: "",
		"\ufeff---\r\nkind: KubeletConfiguration\r\nmaxPods: 50\r\n---\r\n": "",

		"maxpods: 50\n":  "the kubelet ignores maxpods; write maxPods",
		"max-pods: 50\n": "the kubelet ignores max-pods; write maxPods",
		"authentication: {webhook: {cacheTtl: 1m}}":     "the kubelet ignores authentication.webhook.cacheTtl; write cacheTTL",
		"memorySwap: {swapBehaviour: LimitedSwap}":      "memorySwap.swapBehaviour" + unknown,
		"registerWithTaints: [{key: a, affect: b}]":     "registerWithTaints[0].affect" + unknown,
		"maxPods: 50\n---\npodPidsLimit: 9":             second,
		"maxPods: 50\n---\npodPidsLimit: [":             second,
		"maxPods: 50\nauthentication:\n":                "line 2: authentication" + unset,
		"evictionHard: {memory.available:500Mi}":        "line 1: memory.available:500Mi" + unset,
		"maxPods: 050\nsystemReserved: {pid: '0100'}\n": "line 1: 050 is read as an octal number; leave out the first 0",
	} {
		if got := strings.Join(ignoredSettings([]byte(text)), "\n"); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestValuesThatStopTheKubeletAreRefused(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	for text, want := range map[string]string{
		exported:                               "<nil>",
		"systemReserved: {cpu: 1}":             "systemReserved.cpu is 1: want text; put a number",
		`maxPods: "50"`:                        `maxPods is "50": want a whole number`,
		"maxPods: 1.5":                         "maxPods is 1.5: want a whole number",
		"featureGates: {NodeSwap: 'true'}":     `featureGates.NodeSwap is "true": want true or false`,
		"shutdownGracePeriod: 30":              "shutdownGracePeriod is 30: want a duration",
		"imageMaximumGCAge: 7d":                `imageMaximumGCAge is "7d": want a duration`,
		"clusterDNS: 10.96.0.10":               `clusterDNS is "10.96.0.10": want a list`,
		"evictionHard: memory.available<500Mi": "want a mapping",
		"registerWithTaints: [gpu:NoSchedule]": `registerWithTaints[0] is "gpu:NoSchedule": want a mapping`,
		"apiVersion: v1":                       "its apiVersion is v1",
		"kind: {a: b}":                         "its kind is",
	} {
		must.Do(t, atomicfile.MkdirWrite(OwnSettings(l), []byte(text), 0o644, 0o755))
		_, ofMachine := readOwn(l)
		_, ofCluster := kubeletConfiguration([]byte(text), machine{}, nil)
		if !strings.Contains(fmt.Sprint(ofMachine), want) || !strings.Contains(fmt.Sprint(ofCluster), want) {
			t.Errorf("%q: %v; in the ConfigMap: %v; want %q", text, ofMachine, ofCluster, want)
		}
	}
	if _, err := kubeletConfiguration([]byte("maxPods: many"), machine{}, object{"maxPods": 50.0}); err != nil {
		t.Errorf("a wrong value that the machine replaces: %v", err)
	}
}

func TestOverriddenKubeletSettingsAreNamed(t *testing.T) {
	m := machine{socket: "/s", driver: "cgroupfs", resolv: "/run/resolv.conf", taints: []taint{{"gpu", "", "NoSchedule"}}, reserved: object{"cpu": "1"}}
	for _, c := range []struct{ cluster, own, want string }{
		{"{cgroupDriver: systemd, containerRuntimeEndpoint: '', resolvConf: /run/resolv.conf, kubeReserved: {pid: '100'}}", "", ""},
		{"resolvConf: /etc/pods.conf", "", "hactl sets resolvConf"},
		{"resolvConf: /etc/pods.conf", "resolvConf: /etc/mine.conf", ""},
		{"kubeReserved: {cpu: '2'}", "", "hactl sets kubeReserved"},
		{"registerWithTaints: [{key: new, effect: NoExecute}]", "", "hactl sets registerWithTaints"},
		{"", "registerWithTaints: [{key: new, effect: NoExecute}]", "replaces the taint gpu:NoSchedule"},
		{"", "registerWithTaints: [{key: new, effect: NoExecute}, {key: gpu, effect: NoSchedule}]", ""},
	} {
		cluster, _ := decodeSettings([]byte(c.cluster))
		own, _ := decodeSettings([]byte(c.own))
		if got := strings.Join(overridden(cluster, m, own), "\n"); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

// What passes the check must still pass it as the kubelet's file.
func FuzzKubeletSettings(f *testing.F) {
	f.Add([]byte(exported))
	f.Add([]byte("a: &a {b: 010}\nlogging: {<<: *a, vmodule: [~, {}]}\n---\n["))
	f.Fuzz(func(t *testing.T, text []byte) {
		ignoredSettings(text)
		if merged, err := kubeletConfiguration(text, machine{}, nil); err == nil {
			if _, err := kubeletConfiguration(merged, machine{}, nil); err != nil {
				t.Errorf("%v in\n%s", err, merged)
			}
		}
	})
}
