//go:build lab

package masters

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/node"
	"github.com/hactl/hactl/test/testwait"
)

// A user's pod, for which Kubernetes chooses the node.
const servingPod = `apiVersion: v1
kind: Pod
metadata: {name: web}
spec:
  nodeSelector: {disk: ssd}
  containers:
  - {name: web, image: "` + node.ImageName + `", command: [/podwork, serve, ":8080"]}
`

const network = "/etc/cni/net.d/10-lab.conflist"

// A machine with a kubelet and a container runtime becomes a node by one command, and its pods
// answer, whichever master is lost. Two commands remove it again.
func TestWorker(t *testing.T) {
	cfg := hosts.Config{Names: []string{"m1", "m2", "m3", "w1"}}
	must.Do(t, node.Equip(t.Context(), &cfg))
	image := must.Get(node.Image(t.Context(), t.TempDir()))(t)
	m := upWith(t, cfg)
	m.alpha = true // the user installs the kubelet and the network, and makes a master a node by hand
	m.configure(t, three...)
	m.shell(t, "w1", "rm -r /etc/hactl") // no configuration and no master's token
	must.Do(t, node.Install(t.Context(), m.Host(4), node.Options{Image: image, Worker: true}))
	m.shell(t, "w1", "mv "+network+" /root")
	m.bootstrap(t, three)

	began := time.Now()
	token := strings.TrimSpace(m.must(t, "m2", "token", "create", "--worker").stdout)
	join := []string{"join", "--worker", token, "--label", "disk=ssd", "--ignore-preflight", "Forwarding"}
	if o := m.command(t.Context(), "w1", append([]string{"env", "HACTL_TEST_KILL_AT=kubelet:begun", hactl}, join...)...); o.code == 0 {
		t.Fatalf("it was not killed: %v", o)
	}
	done := make(chan outcome, 1)
	go func() { // with a copy of stderr that can be read meanwhile
		done <- m.command(t.Context(), "w1", append([]string{"bash", "-c", `set -o pipefail; "$@" 2>&1 | tee /root/join.log >&2`, "-", hactl}, join...)...)
	}()
	testwait.For(t, "join to say that the node lacks a network", patience, func() error {
		return m.command(t.Context(), "w1", "cat", "/root/join.log").shows("once the cluster has a network plugin")
	})
	m.shell(t, "w1", "cat /root/10-lab.conflist > "+network) // this containerd does not see a file that is moved there
	o := <-done
	if o.code != 0 || !strings.Contains(o.stderr, "node w1 is ready") {
		t.Fatal(o)
	}
	t.Logf("measure: a worker, from its token to ready: %.1fs\n%s", time.Since(began).Seconds(), o.stderr)
	if o := m.command(t.Context(), "w1", "test", "-e", "/etc/kubernetes/bootstrap-kubelet.conf"); o.code != 1 {
		t.Errorf("the token still lies on the machine: %v", o)
	}

	if o := m.must(t, "w1", "status"); !strings.Contains(o.stdout, "worker w1 of cluster") {
		t.Errorf("status on the worker: %v", o)
	}
	m.must(t, "w1", "preflight")

	m.write(t, "m1", "/root/web.yaml", servingPod, 0o600)
	m.kubectlOn(t, "m1", "apply", "-f", "/root/web.yaml")
	m.podAnswers(t, "m1")

	// Whichever master dies, the kubelet renews its lease, and the pod, its logs and exec still work.
	for i, lost := range three {
		other := three[(i+1)%3]
		m.powerOff(t, lost)
		off := time.Now()
		testwait.For(t, "the kubelet to renew its lease without "+lost, patience, func() error {
			return m.renewed(t, other, "w1", off)
		})
		t.Logf("measure: the kubelet's lease was renewed %.1fs after %s was lost", time.Since(off).Seconds(), lost)
		m.podAnswers(t, other)
		m.powerOn(t, lost)
		m.healthy(t, three...)
	}

	must.Do(t, m.Host(4).Reboot(t.Context()))
	m.podAnswers(t, "m1")

	// The service that the timer starts fetches the list of masters, even if the current one is wrong.
	m.shell(t, "w1", "echo masters: > /etc/hactl/cluster.yaml; systemctl start hactl-config.service; grep 'name: m3' /etc/hactl/cluster.yaml")

	m.must(t, "w1", "leave", "--drain")
	if o := m.admin(t, "m1", "get", "node", "w1"); !strings.Contains(o.stderr, "NotFound") {
		t.Errorf("after leave: %v", o)
	}
	if o := m.command(t.Context(), "w1", "pgrep", "-f", "^/podwork"); o.code != 1 {
		t.Errorf("after leave pods run: %v", o)
	}
	m.must(t, "w1", "reset", "--yes")
	if o := m.command(t.Context(), "w1", "sh", "-c", "ls -d /var/lib/hactl /var/lib/kubelet /etc/kubernetes/*.conf /etc/kubernetes/pki/* /etc/systemd/system/hactl* 2>/dev/null"); o.stdout != "" {
		t.Errorf("after reset: %v", o)
	}
	id, _, _ := strings.Cut(m.tokenOf(t), ".")
	m.must(t, "m3", "token", "revoke", id)
	m.refused(t, "w1", 3, "does not take the token", join...)
	join[2] = strings.TrimSpace(m.must(t, "m3", "token", "create", "--worker").stdout)
	m.run(t.Context(), "w1", join...).must(t)

	// A master becomes a node with its own token, and its own agent finds its kubelet.
	must.Do(t, node.Install(t.Context(), m.Host(1), node.Options{Image: image, Worker: true}))
	o = m.run(t.Context(), "m1", "join", "--worker", "--label", "disk=hdd", "--ignore-preflight", "Forwarding")
	if o.code != 0 || !strings.HasSuffix(o.stderr, "node m1 is ready\n") {
		t.Fatal(o)
	}
	m.healthy(t, three...)
}

// tokenOf returns the ID of the only worker token.
func (m *masters) tokenOf(t *testing.T) string {
	t.Helper()
	var list struct{ Workers []struct{ ID string } }
	o := m.must(t, "m1", "token", "ls", "-o", "json")
	if err := json.Unmarshal([]byte(o.stdout), &list); err != nil || len(list.Workers) != 1 {
		t.Fatalf("%v: %v", err, o)
	}
	return list.Workers[0].ID
}

// podAnswers waits until the pod answers on its host, and kubectl logs and exec work from a master.
func (m *masters) podAnswers(t *testing.T, master string) {
	t.Helper()
	testwait.For(t, "the pod to answer, as seen from "+master, patience, func() error {
		var pod struct{ Status struct{ PodIP string } }
		if err := m.object(t, master, &pod, "pod", "web"); err != nil {
			return err
		}
		ask := fmt.Sprintf(`exec 3<>/dev/tcp/%s/8080; printf 'GET / HTTP/1.0\r\n\r\n' >&3; cat <&3`, pod.Status.PodIP)
		return errors.Join(
			m.command(t.Context(), "w1", "timeout", "5", "bash", "-c", ask).prints("this is web"),
			m.admin(t, master, "logs", "web").prints("web serves"),
			m.admin(t, master, "exec", "web", "--", "/podwork", "say", "hello").prints("hello"),
		)
	})
}
