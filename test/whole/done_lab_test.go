//go:build lab

package whole

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/testwait"
)

const shopWithAVolume = `---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
---
{apiVersion: v1, kind: Service, metadata: {name: shop}, spec: {selector: {app: shop}, ports: [{port: 8080}]}}
---
{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: shop}, spec: {defaultBackend: {service: {name: shop, port: {number: 8080}}}}}
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: shop}, spec: {selector: {matchLabels: {app: shop}}, template: {metadata: {labels: {app: shop}}, spec: {
  terminationGracePeriodSeconds: 1, volumes: [{name: data, persistentVolumeClaim: {claimName: data}}],
  containers: [{name: shop, image: %q, args: [serve, ":8080"], volumeMounts: [{name: data, mountPath: /data}]}]}}}}
`

// TestDoneIsDone has one machine whose API server cannot start at first, and which later loses a volume.
func TestDoneIsDone(t *testing.T) {
	s := prepared(t, Options{Masters: 1, Config: `addons: {metrics: {enabled: false}, storage: {enabled: true},
  ingress: {enabled: true}, loadBalancer: {addresses: [10.245.1.50]}}
`})
	says := func(script string, words ...string) {
		t.Helper()
		out := s.sh("m1", "set +e; PATH=$PATH:/opt/hactl/bin; ("+script+") 2>&1; echo exit $?")
		t.Log(out)
		for _, word := range words {
			if !strings.Contains(out, word) {
				t.Errorf("%s: no %q", script, word)
			}
		}
	}
	const (
		dropIn    = "/etc/systemd/system/kube-apiserver.service.d/broken.conf"
		bootstrap = "HACTL_IGNORE_PREFLIGHT=DiskFsync hactl bootstrap --timeout 3m"
		waitAll   = `echo '{"step": "wait", "all": true, "timeout": 300000000000}' | hactl addon sync all`
	)
	runs := func(command string) {
		s.sh("m1", fmt.Sprintf(`mkdir -p $(dirname %[1]s); printf '[Service]\nExecStart=\nExecStart=%[2]s\n' >%[1]s; systemctl daemon-reload`, dropIn, command))
	}
	runs("/etc/passwd")
	says(bootstrap, "kube-apiserver.service keeps failing", "Permission denied", "exit 4")
	runs("/bin/cat /missing")
	says(bootstrap, "warning: kube-apiserver.service keeps failing", "/missing: No such file", "exit 4")
	s.sh("m1", "rm "+dropIn+"; systemctl daemon-reload")
	s.ok(s.Bootstrap(t.Context(), "m1"))

	says("hactl addon apply --no-wait shop - <<'END'\n"+fmt.Sprintf(shopWithAVolume, images.PodworkName)+"END\n", "exit 0")
	says(waitAll+" && curl -sSf -m 10 http://10.245.1.50", `"unready":0`, "exit 0")

	s.sh("m1", "mv /opt/local-path-provisioner /opt/lost")
	s.kubectl("delete", "pod", "-l", "app=shop")
	const waits = "Deployment default/shop waits for the volume of claim data"
	says(waitAll, waits, "exit 4")
	testwait.For(t, "the status to name the workload", time.Minute, func() error {
		if out := s.sh("m1", "/opt/hactl/bin/hactl status || true"); !strings.Contains(out, waits) || !strings.Contains(out, "delete pvc/data") {
			return fmt.Errorf("it says: %s", out)
		}
		return nil
	})
}
