//go:build lab

package whole

import (
	"errors"
	"fmt"
	"strings"
	"testing"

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

// The only master is also a node. Its pod gets its grace period, the API outlives it, and it runs again. Then the
// status notices that the worker is off.
func TestAShutdownWaitsForPods(t *testing.T) {
	s := own(t, Options{Masters: 1, Workers: 1, Kubernetes: []string{"shutdownGracePeriod: 30s"},
		Config: "nodeFailover: traffic\naddons: {metrics: {enabled: false}, dns: {replicas: 1}}\n"})
	s.apply(fmt.Sprintf(slowToStop, images.BusyboxName))
	started := func() error {
		_, err := s.Exec(t.Context(), "m1", "sh", "-c", "systemd-inhibit --list | grep -q kubelet && rm /var/lib/slow/started")
		return err
	}
	s.until("the pod, and the kubelet's lock", started)
	s.says("m1", "get", "-n", "kube-system", "endpointslices", "-l", "kubernetes.io/service-name=kube-dns", "-o", "jsonpath={..hints.forNodes}")
	s.says("1", "get", "-n", "kube-system", "poddisruptionbudget", "coredns", "-o", "jsonpath={.status.disruptionsAllowed}")

	s.ok(s.Host(1).Reboot(t.Context()))
	if got := s.sh("m1", "cat /var/lib/slow/stopped"); !strings.Contains(got, ":1") {
		t.Errorf("sockets that listened on the API server's port when the pod ended:\n%s", got)
	}
	s.until("a new pod, and a new lock", started)
	s.ok(s.Await(t.Context()))
	t.Log(s.kubectl("get", "pods", "--all-namespaces"))

	status := func(want string) {
		s.until("hactl status to say: "+want, func() error {
			out, err := s.Hactl(t.Context(), "m1", "status")
			if err == nil && !strings.Contains(out, want) {
				err = errors.New(out)
			}
			return err
		})
	}
	status("nodes: 2; failover: traffic")
	s.ok(s.PowerOff(t.Context(), "w1"))
	status("node w1 is silent, and out of Services")
}
