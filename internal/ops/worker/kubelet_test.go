package worker

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/drain"
	"github.com/hactl/hactl/test/must"
)

func TestKubeletConfiguration(t *testing.T) {
	base := []byte("cgroupDriver: systemd\nmaxPods: 110\nauthentication: {anonymous: {enabled: false}, webhook: {enabled: true}}\n")
	m := machine{socket: "/run/x.sock", driver: "cgroupfs", resolv: "/run/resolv.conf", taints: []taint{{"gpu", "", "NoSchedule"}}}
	own := object{"maxPods": 50.0, "authentication": object{"webhook": object{"cacheTTL": "1m"}}}
	text, err := kubeletConfiguration(base, m, own)
	if err != nil || !strings.HasPrefix(string(text), kubeletMark) {
		t.Fatalf("%v\n%s", err, text)
	}
	var got, want object
	must.Do(t, yaml.Unmarshal(text, &got))
	must.Do(t, yaml.Unmarshal([]byte(`
authentication: {anonymous: {enabled: false}, webhook: {enabled: true, cacheTTL: 1m}}
cgroupDriver: cgroupfs
containerRuntimeEndpoint: unix:///run/x.sock
maxPods: 50
registerWithTaints: [{key: gpu, effect: NoSchedule}]
resolvConf: /run/resolv.conf
`), &want))
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %v\nwant %v", got, want)
	}
	// If the runtime does not report it, the cluster's setting is used.
	if text, err := kubeletConfiguration(base, machine{socket: "/s"}, nil); err != nil || !strings.Contains(string(text), "cgroupDriver: systemd\n") {
		t.Errorf("%v\n%s", err, text)
	}
}

func TestOwnSettings(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	if own, err := readOwn(l); err != nil || own != nil {
		t.Errorf("without a file: %v, %v", own, err)
	}
	must.Do(t, os.MkdirAll(filepath.Dir(OwnSettings(l)), 0o755))
	for text, words := range map[string]string{
		"maxPods: 5": "", "kind: KubeletConfiguration\nmaxPods: 5": "", "kind: Pod": "its kind is Pod", "maxPods: [": "kubelet.yaml", "a: 1\na: 2": "already set",
		"logging:\n\tformat: json": "line 2 has a tab", "a: 1\nmaxPods:\u00a05": "line 2 has a tab or a no-break space", "```yaml\nmaxPods: 5": "line 1 is Markdown's",
	} {
		must.Do(t, os.WriteFile(OwnSettings(l), []byte(text), 0o644))
		own, err := readOwn(l)
		if words == "" && (err != nil || own["maxPods"] == nil) || words != "" && (err == nil || !strings.Contains(err.Error(), words)) {
			t.Errorf("%q: %v, %v", text, own, err)
		}
	}
}

func TestLabelsAndTaints(t *testing.T) {
	for label, good := range map[string]bool{
		"disk=ssd": true, "example.com/rack=r-1": true, "empty=": true, "topology.kubernetes.io/zone=a": true, "node.kubernetes.io/pool=a": true,
		"disk": false, "=x": false, "a b=c": false, "disk=a/b": false,
		"node-role.kubernetes.io/worker=": false, "node-restriction.kubernetes.io/a=b": false, "x.k8s.io/a=b": false,
	} {
		if err := checkLabels([]string{label}); (err == nil) != good {
			t.Errorf("label %q: %v", label, err)
		}
	}
	got, err := parseTaints([]string{"dedicated=gpu:NoSchedule", "example.com/old:NoExecute"})
	if want := []taint{{"dedicated", "gpu", "NoSchedule"}, {"example.com/old", "", "NoExecute"}}; err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%v, %v", got, err)
	}
	for _, wrong := range []string{"gpu", "gpu:Never", ":NoSchedule", "a=b"} {
		if _, err := parseTaints([]string{wrong}); err == nil {
			t.Errorf("taint %q was taken", wrong)
		}
	}
}

func TestService(t *testing.T) {
	l := layout.Layout{}
	text := string(service(l, "/usr/bin/kubelet", Record{Node: "w1", Labels: []string{"a=b", "c=d"}}))
	want := "\nExecStart=\nExecStart=/usr/bin/kubelet --bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf --kubeconfig=/etc/kubernetes/kubelet.conf" +
		" --config=/var/lib/kubelet/config.yaml --hostname-override=w1 --node-labels=a=b,c=d $KUBELET_EXTRA_ARGS\n"
	if !strings.Contains(text, want) {
		t.Errorf("no %q in\n%s", want, text)
	}
	if text := string(service(l, "/k", Record{Node: "w1"})); strings.Contains(text, "labels") {
		t.Errorf("flags that nobody asked for:\n%s", text)
	}
}

// Pods cannot use systemd-resolved at the loopback address.
func TestResolvConf(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	write := func(path, text string) {
		t.Helper()
		must.Do(t, os.MkdirAll(filepath.Dir(l.Under(path)), 0o755))
		must.Do(t, os.WriteFile(l.Under(path), []byte(text), 0o644))
	}
	write("/etc/resolv.conf", "nameserver 127.0.0.53\n")
	if got := resolvConf(l); got != "" {
		t.Errorf("without systemd-resolved: %s", got)
	}
	write("/run/systemd/resolve/resolv.conf", "nameserver 10.0.0.53\n")
	if got := resolvConf(l); got != l.Under("/run/systemd/resolve/resolv.conf") {
		t.Errorf("with systemd-resolved: %q", got)
	}
	write("/etc/resolv.conf", "nameserver 10.0.0.53\n")
	if got := resolvConf(l); got != "" {
		t.Errorf("where it is not used: %s", got)
	}
}

func TestNodesName(t *testing.T) {
	if got, err := nameOf("", "w7"); err != nil || got != "w7" {
		t.Errorf("the name that it had: %q, %v", got, err)
	}
	for _, wrong := range []string{"W1", "a_b", "-a", "a..b", strings.Repeat("a", 254)} {
		if _, err := nameOf(wrong, ""); err == nil {
			t.Errorf("%q was taken", wrong)
		}
	}
}

func TestWaitsFor(t *testing.T) {
	containerd := "container runtime network not ready: NetworkReady=false reason:NetworkPluginNotReady message:Network plugin returns error: cni plugin not initialized"
	if got := waitsFor(containerd, nil); !strings.Contains(got, "once the cluster has a network plugin") {
		t.Error(got)
	}
	if got := waitsFor("PLEG is not healthy", nil); !strings.HasSuffix(got, ": PLEG is not healthy") {
		t.Error(got)
	}
}

func TestMounts(t *testing.T) {
	const table = `/dev/sda / ext4 rw 0 0
/dev/sdb /var/lib/kubelet ext4 rw 0 0
tmpfs /var/lib/kubelet/pods/a/volumes/x tmpfs rw 0 0
tmpfs /var/lib/kubelet/pods/a/volumes/x/with\040space tmpfs rw 0 0
tmpfs /var/lib/kubelet2/a tmpfs rw 0 0
`
	want := []string{"/var/lib/kubelet/pods/a/volumes/x/with space", "/var/lib/kubelet/pods/a/volumes/x"}
	if got := mountsBelow("/var/lib/kubelet", table); !reflect.DeepEqual(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestWhichPodsMove(t *testing.T) {
	for text, want := range map[string]bool{
		`{}`: true,
		`{"spec": {"volumes": [{"emptyDir": {}}]}}`:                                                   true,
		`{"spec": {"volumes": [{"hostPath": {"path": "/var/lib/private/hactl-logging/store"}}]}}`:     false,
		`{"metadata": {"ownerReferences": [{"kind": "ReplicaSet"}]}, "status": {"phase": "Running"}}`: true,
		`{"metadata": {"ownerReferences": [{"kind": "DaemonSet"}]}}`:                                  false,
		`{"metadata": {"annotations": {"kubernetes.io/config.mirror": "x"}}}`:                         false,
		`{"status": {"phase": "Succeeded"}}`:                                                          false,
	} {
		var p drain.Pod
		must.Do(t, yaml.Unmarshal([]byte(text), &p))
		if p.Moves() != want {
			t.Errorf("%s moves: %v", text, !want)
		}
	}
}
