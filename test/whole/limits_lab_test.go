//go:build lab

package whole

import (
	"testing"

	"github.com/hactl/hactl/test/images"
)

// The lab's nodes are real enough for the tests that rely on them: a container's image comes from the
// registry, its root is an overlay, and its memory is limited. Any cluster will do.
func TestNodesEnforceLimits(t *testing.T) {
	s := shared(t)
	ns := s.namespace()
	s.apply(`apiVersion: v1
kind: Pod
metadata: {name: greedy}
spec:
  restartPolicy: Never
  containers:
  - name: busybox
    image: `+images.BusyboxName+`
    imagePullPolicy: Always
    command: [sh, -c, "grep ' / ' /proc/mounts; exec dd if=/dev/zero of=/dev/null bs=200M count=1"]
    resources: {limits: {memory: 50Mi}}
`, "-n", ns)
	s.says("137", "get", "-n", ns, "pod", "greedy", "-o", "jsonpath={.status.containerStatuses[0].state.terminated.exitCode}")
	s.says("overlay / overlay", "logs", "-n", ns, "greedy")
}
