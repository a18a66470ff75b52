//go:build lab

package masters

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/node"
	"github.com/hactl/hactl/test/testwait"
)

// The kubelet's files, which a user writes before and after bootstrap.
const (
	// It can be written only after bootstrap, which creates the CA and the token.
	bootstrapKubeconfig = `apiVersion: v1
kind: Config
clusters: [{name: c, cluster: {server: "https://%s:6443", certificate-authority: /etc/kubernetes/pki/ca.crt}}]
users: [{name: u, user: {token: abcdef.0123456789abcdef}}]
contexts: [{name: x, context: {cluster: c, user: u}}]
current-context: x
`
	// hactl creates the bindings.
	nodesMayJoin = `apiVersion: v1
kind: Secret
metadata: {name: bootstrap-token-abcdef, namespace: kube-system}
type: bootstrap.kubernetes.io/token
stringData:
  token-id: abcdef
  token-secret: "0123456789abcdef"
  usage-bootstrap-authentication: "true"
  auth-extra-groups: system:bootstrappers:kubeadm:default-node-token
`
	podLog = "/var/log/podwork/work"
)

// A machine with a kubelet and a container runtime, both disabled, is a node after bootstrap: both
// are enabled and run, and the kubelet joins through the front door and runs a static pod, also
// after a reboot.
func TestKubelet(t *testing.T) {
	cfg := hosts.Config{Hosts: 1}
	must.Do(t, node.Equip(t.Context(), &cfg))
	image := must.Get(node.Image(t.Context(), t.TempDir()))(t)
	m := upWith(t, cfg)
	m.alpha = true // the user installs and configures the kubelet
	// The cluster signs its serving certificate, so that the API server trusts it.
	options := node.Options{Image: image, Config: "serverTLSBootstrap: true\nauthentication: {x509: {clientCAFile: /etc/kubernetes/pki/ca.crt}}\n"}
	must.Do(t, node.Install(t.Context(), m.Host(1), options))
	for _, unit := range []string{node.Runtime, node.Kubelet} {
		if o := m.command(t.Context(), "m1", "systemctl", "is-enabled", unit); o.stdout != "disabled\n" {
			t.Fatalf("before: %v", o)
		}
		if o := m.command(t.Context(), "m1", "systemctl", "is-active", unit); o.stdout != "inactive\n" {
			t.Fatalf("before: %v", o)
		}
	}
	m.shell(t, "m1", "mkdir /var/log/podwork")
	m.write(t, "m1", "/etc/kubernetes/bootstrap-kubelet.conf", fmt.Sprintf(bootstrapKubeconfig, m.Host(1).Address()), 0o600)
	m.write(t, "m1", node.StaticPods+"/work.yaml", node.Pod("work", podLog, "0s"), 0o600)
	m.configure(t, "m1")
	m.bootstrap(t, []string{"m1"})
	m.nodeUnitsRun(t)
	m.healthy(t, "m1")

	began := time.Now()
	m.write(t, "m1", "/root/nodes.yaml", nodesMayJoin, 0o600)
	m.kubectlOn(t, "m1", "apply", "-f", "/root/nodes.yaml")
	m.nodeReady(t, "m1", began)
	m.podRuns(t)
	t.Logf("measure: a node that is ready and runs its pod: %.1fs", time.Since(began).Seconds())
	// The master's own agent has approved the kubelet's serving certificate.
	testwait.For(t, "the pod's log through the API server", patience, func() error {
		return m.admin(t, "m1", "logs", "work-m1").prints("podwork began")
	})

	before := m.mainPID(t, "m1", "kubelet")
	m.must(t, "m1", "bootstrap")
	if after := m.mainPID(t, "m1", "kubelet"); after != before {
		t.Errorf("bootstrap, run again, restarted the kubelet: process %d, before %d", after, before)
	}

	must.Do(t, m.Host(1).Reboot(t.Context()))
	booted := time.Now()
	m.nodeUnitsRun(t)
	m.healthy(t, "m1")
	m.nodeReady(t, "m1", booted)
	m.podRuns(t)

	m.shell(t, "m1", "rm "+node.StaticPods+"/work.yaml")
	testwait.For(t, "the pod to end with its manifest", patience, func() error {
		return m.command(t.Context(), "m1", "pgrep", "-f", "^/podwork work").exits(1)
	})
}

// nodeUnitsRun checks that kubelet and runtime are enabled, and waits until they are active.
func (m *masters) nodeUnitsRun(t *testing.T) {
	t.Helper()
	for _, unit := range []string{node.Runtime, node.Kubelet} {
		if o := m.command(t.Context(), "m1", "systemctl", "is-enabled", unit); o.stdout != "enabled\n" {
			t.Errorf("%v", o)
		}
		// Without a certificate the kubelet exits and is restarted until it may join.
		testwait.For(t, unit+" to be active", patience, func() error {
			if o := m.command(t.Context(), "m1", "systemctl", "is-active", unit); o.stdout != "active\n" {
				return fmt.Errorf("%v", o)
			}
			return nil
		})
	}
}

// nodeReady waits until the API reports the node of a host's master as ready, and the kubelet has renewed its lease
// after since. The condition alone outlasts a kubelet, and comes back with a backup.
func (m *masters) nodeReady(t *testing.T, host string, since time.Time) {
	t.Helper()
	testwait.For(t, "the node "+host+" to be ready", patience, func() error {
		return errors.Join(m.node(t, host, host), m.renewed(t, host, host, since))
	})
}

// node returns an error unless a node is ready, according to a master.
func (m *masters) node(t *testing.T, master, name string) error {
	var n struct {
		Status struct {
			Conditions []struct{ Type, Status, Message string }
		}
	}
	if err := m.object(t, master, &n, "node", name); err != nil {
		return err
	}
	for _, c := range n.Status.Conditions {
		if c.Type == "Ready" && c.Status == "True" {
			return nil
		}
	}
	return fmt.Errorf("%s is not ready: %+v", name, n.Status.Conditions)
}

// renewed returns an error unless the kubelet has renewed its node's lease after since, according
// to a master.
func (m *masters) renewed(t *testing.T, master, node string, since time.Time) error {
	var lease struct{ Spec struct{ RenewTime time.Time } }
	err := m.object(t, master, &lease, "-n", "kube-node-lease", "lease", node)
	if err == nil && !lease.Spec.RenewTime.After(since) {
		err = fmt.Errorf("the lease of %s was last renewed at %v", node, lease.Spec.RenewTime)
	}
	return err
}

// object reads an object through the front door of a master.
func (m *masters) object(t *testing.T, master string, into any, what ...string) error {
	o := m.admin(t, master, append([]string{"get", "-o", "json"}, what...)...)
	if err := o.exits(0); err != nil {
		return err
	}
	return o.decode(into)
}

// podRuns waits until the API reports the static pod as running, and its process writes output.
func (m *masters) podRuns(t *testing.T) {
	t.Helper()
	testwait.For(t, "the static pod in the API", patience, func() error {
		var pod struct {
			Status struct{ Phase, Reason string }
		}
		err := m.object(t, "m1", &pod, "pod", "work-m1")
		if err == nil && pod.Status.Phase != "Running" {
			err = fmt.Errorf("%+v", pod.Status)
		}
		return err
	})
	lines := func() string { return m.shell(t, "m1", "stat -c %s "+podLog).stdout }
	before := lines()
	testwait.For(t, "the pod to write", patience, func() error {
		if lines() == before {
			return errors.New("its log does not grow")
		}
		return nil
	})
}
