//go:build lab

package masters

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/test/node"
	"github.com/hactl/hactl/test/testwait"
)

// lingering is a StatefulSet on m1 or w1, whose pod writes to a file on its host, also for 10 s after SIGTERM.
const lingering = `---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: %[1]s}
spec:
  selector: {matchLabels: {app: %[1]s}}
  template:
    metadata: {labels: {app: %[1]s, lingers: "yes"}}
    spec:
      nodeSelector: {writers: welcome}
      tolerations: [{key: node-role.kubernetes.io/control-plane, operator: Exists}]
      containers: [{name: db, image: "` + node.ImageName + `", command: [/podwork, work, /log/%[1]s, 10s], volumeMounts: [{name: log, mountPath: /log}]}]
      volumes: [{name: log, hostPath: {path: /var/writes, type: DirectoryOrCreate}}]
`

// hangUpScript runs a command in a login session, below a process that passes SIGTERM on as sudo does. Once the command has
// printed the words $1, its pipe closes, its process group gets SIGHUP, and systemd ends the session, as logind may.
const hangUpScript = `words=$1; shift; cd "$(mktemp -d)"; mkfifo said
systemd-run --quiet --scope --slice user-1000.slice --unit session-$$ -p TimeoutStopSec=infinity setsid bash -c \
	'trap : HUP; trap "kill \$p" TERM; "$@" >said 2>&1 & p=$!; while kill -0 $p 2>/dev/null; do wait $p; done; wait $p' bash "$@" &
sed "/$words/q1" said >&2 || { kill -HUP -- -$!; systemctl stop --no-block session-$$.scope; }
wait $! || { "$1" events | tail >&2; exit 1; }`

// hangUp runs hactl on the hosts at once, and wants it to succeed, although its terminal goes away at the words.
func (m *masters) hangUp(t *testing.T, hosts []string, words string, args ...string) {
	t.Helper()
	outcomes := make([]outcome, len(hosts))
	together(hosts, func(i int, host string) {
		outcomes[i] = m.command(t.Context(), host, append([]string{"bash", "-c", hangUpScript, "bash", words, hactl}, args...)...)
	})
	failed := func(o outcome) bool { return o.code != 0 || strings.Contains(o.stderr, " level=") }
	if slices.ContainsFunc(outcomes, failed) || !slices.ContainsFunc(outcomes, func(o outcome) bool { return strings.Contains(o.stderr, words) }) {
		t.Fatalf("with a hangup at %q: %v", words, outcomes)
	}
}

// wrote waits until n processes of a StatefulSet have written, and fails if two have done so at the same time.
func (m *masters) wrote(t *testing.T, when, set string, n int) {
	t.Helper()
	asked := time.Now()
	testwait.For(t, fmt.Sprintf("process %d of %s, %s", n, set, when), patience, func() error {
		ends := map[int64]int64{} // by when each began
		for _, host := range []string{"m1", "w1"} {
			spans := m.command(t.Context(), host, "awk", `NF == 4 { last[$1] = $3 } END { for (began in last) print began, last[began] }`, "/var/writes/"+set)
			for line := range strings.Lines(spans.stdout) {
				var began, ended int64
				_, _ = fmt.Sscan(line, &began, &ended)
				ends[began] = ended
			}
		}
		began := slices.Sorted(maps.Keys(ends))
		for i := 1; i < len(began); i++ {
			if both := ends[began[i-1]] - began[i]; both >= 0 {
				t.Fatalf("%s, two processes of %s wrote for %.1f s", when, set, float64(both)/1e9)
			}
		}
		if len(began) > n {
			t.Fatalf("%s, %d processes of %s have written, and %d should: %v\n%s", when, len(began), set, n, ends, m.podHistory(t, set+"-0"))
		}
		if len(began) < n {
			return fmt.Errorf("%d have written", len(began))
		}
		return nil
	})
	if time.Since(asked) > slowStart {
		t.Logf("%s, %s was slow to start:\n%s", when, set, m.podHistory(t, set+"-0"))
	}
}

// slowStart is the wait for a pod after which its history is logged, because a test that passes keeps no journals.
const slowStart = 90 * time.Second

// podHistory returns what Kubernetes and the container runtimes have said of a pod, and what its nodes' balancers did last.
func (m *masters) podHistory(t *testing.T, pod string) (all string) {
	all = m.kubectlOn(t, "m1", "get", "pod", pod, "-o", "yaml") + m.kubectlOn(t, "m1", "events", "--for", "pod/"+pod)
	for _, host := range []string{"m1", "w1"} {
		all += m.command(t.Context(), host, "sh", "-c", `hostname; journalctl -o short-unix | grep -E "[/ :]$0|Started.*(kubelet|containerd)" | cut -c-330 | tail -70`, pod).stdout
		all += m.command(t.Context(), host, "journalctl", "-o", "short-unix", "-u", "hactl-lb", "-n", "40").stdout
	}
	return all
}

// recreate replaces the pod of a StatefulSet by one on a node, through the API server of m2.
func (m *masters) recreate(t *testing.T, on string, sets ...string) {
	t.Helper()
	m.kubectlOn(t, "m2", "cordon", "m1", "w1")
	m.kubectlOn(t, "m2", "uncordon", on)
	m.kubectlOn(t, "m2", "delete", "pod", "-l", "app in ("+strings.Join(sets, ",")+")")
}

// Pods are recreated, on their node or on another, and then the data goes back: by a restore, by its undo, and by a
// recovery from a member that was behind. The nodes keep running. Each command loses its terminal at its worst moment.
func TestGoingBackStartsNoPodTwice(t *testing.T) {
	m := nodes.Take(t)
	m.worker(t)
	m.kubectlOn(t, "m1", "label", "node", "m1", "w1", "writers=welcome")
	m.kubectlOn(t, "m1", "cordon", "m1")
	m.write(t, "m1", "/root/sets.yaml", fmt.Sprintf(lingering, "a")+fmt.Sprintf(lingering, "b")+fmt.Sprintf(lingering, "idle"), 0o600)
	m.kubectlOn(t, "m1", "apply", "-f", "/root/sets.yaml")
	wrote := func(when string, a, b int) {
		t.Helper()
		m.wrote(t, when, "a", a)
		m.wrote(t, when, "b", b)
		m.wrote(t, when, "idle", 1)
	}
	wrote("at first", 1, 1)
	name := m.saved(t, "m1")
	for _, host := range three {
		m.write(t, host, "/root/backup.age", string(m.read(t, "m1", "/var/backups/hactl/"+name)), 0o600)
		m.shell(t, host, "cp /etc/kubernetes/pki/hactl/recovery.key /root/recovery.key")
	}

	m.kubectlOn(t, "m1", "set", "env", "statefulset/a", "MISTAKE=1")
	wrote("after a rollout", 2, 1)
	m.recreate(t, "m1", "b")
	wrote("after a move", 2, 2)
	m.hangUp(t, three, "units are stopped", "restore", "--yes", "--skip-test-restore", "--identity", "/root/recovery.key", "/root/backup.age")
	wrote("after the restore", 3, 2) // only the rollout is taken back
	m.controlPlaneHealthy(t, three...)
	if slices.ContainsFunc(m.report(t, "m1").Reasons, func(r status.Reason) bool { return r.Code == status.CodeBackupKey }) {
		t.Error("status asks for the key that has opened the backup")
	}

	m.recreate(t, "w1", "b")
	wrote("after a move back", 3, 3)
	m.hangUp(t, three, "comes back from", "restore", "--undo", "--yes")
	m.hangUp(t, three, "the API is down meanwhile", "bootstrap")
	wrote("after the undo", 4, 4)
	m.controlPlaneHealthy(t, three...)

	m.hangUp(t, three[:1], "the API is down meanwhile", "recover", "--bump-revision", "--yes")
	m.controlPlaneHealthy(t, three...)

	m.shell(t, "m1", "systemctl stop hactl-agent hactl-etcd")
	m.recreate(t, "w1", "a", "b")
	wrote("without m1's member", 5, 5)
	m.powerOff(t, "m2", "m3")
	m.shell(t, "m1", "systemctl start --no-block hactl-agent hactl-etcd")
	testwait.For(t, "m1 to accept a recovery", patience, func() error {
		return m.run(t.Context(), "m1", "recover", "--dry-run", "--lost", "m2,m3").exits(0)
	})
	m.hangUp(t, three[:1], "stopping etcd", "recover", "--yes", "--lost", "m2,m3")
	wrote("after the recovery", 6, 6)
	if classes := m.kubectlOn(t, "m1", "get", "pods", "-o", "jsonpath={..runtimeClassName}"); classes != "" {
		t.Errorf("pods are still held: %s", classes)
	}
}
