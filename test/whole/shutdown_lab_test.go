//go:build lab

package whole

import (
	"fmt"
	"strings"

	"github.com/hactl/hactl/test/images"
)

// slowToStop takes three seconds after SIGTERM, and then notes on its host whether the API server's port is still open.
const slowToStop = `apiVersion: apps/v1
kind: Deployment
metadata: {name: slow}
spec:
  selector: {matchLabels: {app: slow}}
  template:
    metadata: {labels: {app: slow}}
    spec:
      hostNetwork: true
      nodeSelector: {kubernetes.io/hostname: m1}
      tolerations: [{key: node-role.kubernetes.io/control-plane, operator: Exists}]
      containers:
      - name: slow
        image: %s
        command: [sh, -c, 'trap "sleep 3; grep -c \":192C 0*:0000 0A\" /proc/net/tcp /proc/net/tcp6 >/host/stopped; exit" TERM; touch /host/started; sleep 3600 & wait']
        volumeMounts: [{name: host, mountPath: /host}]
      volumes: [{name: host, hostPath: {path: /var/lib/slow, type: DirectoryOrCreate}}]
`

// shutDown reboots the only master. Its pod gets its grace period, the API outlives that pod, and it runs again.
func shutDown(s site) {
	t := s.t
	s.apply(fmt.Sprintf(slowToStop, images.BusyboxName))
	const started = "systemd-inhibit --list | grep -q kubelet && rm /var/lib/slow/started"
	s.succeeds("the pod, and the kubelet's lock", "m1", "sh", "-c", started)
	s.says("m1", "get", "-n", "kube-system", "endpointslices", "-l", "kubernetes.io/service-name=kube-dns", "-o", "jsonpath={..hints.forNodes}")
	s.says("1", "get", "-n", "kube-system", "poddisruptionbudget", "coredns", "-o", "jsonpath={.status.disruptionsAllowed}")

	s.ok(s.Host(1).Reboot(t.Context()))
	if got := s.sh("m1", "cat /var/lib/slow/stopped"); !strings.Contains(got, ":1") {
		t.Errorf("sockets that listened on the API server's port when the pod ended:\n%s", got)
	}
	s.succeeds("a new pod, and a new lock", "m1", "sh", "-c", started)
	s.await()
}
