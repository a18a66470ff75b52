//go:build lab

package whole

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/hostcluster"
	"github.com/hactl/hactl/test/images"
)

const shopWithAVolume = `---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: shop}, spec: {selector: {matchLabels: {app: shop}}, template: {metadata: {labels: {app: shop}}, spec: {
  terminationGracePeriodSeconds: 1, volumes: [{name: data, persistentVolumeClaim: {claimName: data}}],
  containers: [{name: shop, image: %q, imagePullPolicy: Never, args: [sleep, "3600"], volumeMounts: [{name: data, mountPath: /data}]}]}}}}
`

// TestOneMachine creates a cluster on a machine that cannot pull images. Its kubelet has a disk of its own, since
// all hosts share the real one.
func TestOneMachine(t *testing.T) {
	s := prepared(t, Options{Masters: 1, NoMirror: true,
		Config: `addons: {dns: {replicas: 1}, storage: {enabled: true}, monitoring: {enabled: true, withoutGrafana: true},
  metrics: {patches: [{target: {kind: Deployment, name: metrics-server}, patch: "spec: {replicas: 1}"}]}}
`})
	s.sh("m1", `mkdir -p /var/lib/kubelet; mount -t tmpfs -o size=20G tmpfs /var/lib/kubelet
		sed -i 's/nodefs.available: "0%"/nodefs.available: 1Gi/; /^localStorageCapacityIsolation/d' /etc/hactl/kubelet.yaml`)
	s.step("images come from a bundle", importBundle)
	s.step("the API server cannot start at first", breakAPIServer)
	s.step("an add-on loses its volume", loseVolume)
	s.step("Prometheus stops growing before the kubelet evicts", fillDisk)
}

// ends runs a script once. Its output, which ends with "exit CODE", must have all the words.
func (s site) ends(script string, words ...string) {
	s.t.Helper()
	out := s.sh("m1", "set +e; PATH=$PATH:/opt/hactl/bin; ("+script+") 2>&1; echo exit $?")
	for _, word := range words {
		if !strings.Contains(out, word) {
			s.t.Fatalf("%s: no %q in:\n%s", script, word, out)
		}
	}
}

func importBundle(s site) {
	s.sh("m1", "{ cat "+ConfigFile+"; echo 'images: {mirror: \""+images.Mirror+"\"}'; } > /root/connected.yaml")
	s.hactl("m1", "image", "bundle", "--config", "/root/connected.yaml", "/root/images.tar")
	s.sh("m1", "systemctl start containerd; gzip <"+s.archive(images.Busybox())+" >/root/busybox.tar.gz")
	s.hactl("m1", "image", "import", "/root/images.tar")
	s.hactl("m1", "image", "import", "/root/busybox.tar.gz")
	for name := range strings.FieldsSeq(s.hactl("m1", "image", "ls")) {
		s.ends("ctr -n k8s.io images ls name=="+name, "io.cri-containerd.pinned=pinned")
	}
}

func breakAPIServer(s site) {
	const dropIn = "/etc/systemd/system/kube-apiserver.service.d/broken.conf"
	runs := func(command string) {
		s.sh("m1", fmt.Sprintf(`mkdir -p $(dirname %[1]s); printf '[Service]\nExecStart=\nExecStart=%[2]s\n' >%[1]s; systemctl daemon-reload`, dropIn, command))
	}
	runs("/etc/passwd")
	s.ends("HACTL_IGNORE_PREFLIGHT=DiskFsync hactl bootstrap --timeout 3m", "kube-apiserver.service keeps failing", "Permission denied", "exit 4")
	runs("/bin/cat /missing")
	said := s.helped("m1", "bootstrap", "warning: kube-apiserver.service keeps failing", "rm -f "+dropIn+"; systemctl daemon-reload")
	if !strings.Contains(said, "/missing: No such file") {
		s.t.Errorf("the warning lacks the cause:\n%s", said)
	}
}

func loseVolume(s site) {
	const (
		waitAll = `echo '{"step": "wait", "all": true, "timeout": 300000000000}' | hactl addon sync all`
		waits   = "Deployment default/shop waits for the volume of claim data"
	)
	s.ends("hactl addon apply --no-wait shop - <<'END'\n"+fmt.Sprintf(shopWithAVolume, images.BusyboxName)+"END\n", "exit 0")
	s.ends(waitAll, `"unready":0`, "exit 0")
	s.kubectl("exec", "deployment/shop", "--", "nslookup", "-type=a", "kubernetes.default.svc.cluster.local")

	s.sh("m1", "mv /opt/local-path-provisioner /opt/lost")
	s.kubectl("delete", "pod", "-l", "app=shop")
	s.ends(waitAll, waits, "exit 4")
	s.prints("m1", waits, hostcluster.Hactl+" status || true")
	s.ends("hactl status", "delete pvc/data")
}

func fillDisk(s site) {
	s.kubectl("get", "--raw", "/api/v1/nodes/m1/proxy/stats/summary")
	for _, c := range []struct{ disk, limit string }{{"2G", "[0-9]+KB"}, {"20G", "8589934592B"}} {
		s.sh("m1", "mount -o remount,size="+c.disk+" /var/lib/kubelet")
		s.succeeds("Prometheus with the limit "+c.limit, "m1", "pgrep", "-f", "^/bin/prometheus .*retention.size="+c.limit)
		s.kubectl("-n", "hactl-monitoring", "rollout", "status", "deployment/prometheus")
		s.await()
	}
}
