package whole

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/hostcluster"
	"github.com/hactl/hactl/test/hosts"
)

// Patience is the time limit for each wait, on a busy machine.
const Patience = 5 * time.Minute

const adminConf = "/etc/kubernetes/admin.conf"

// Master returns the name of the first master that is on.
func (c *Cluster) Master(ctx context.Context) (string, error) {
	status, err := c.Status(ctx)
	if err != nil {
		return "", err
	}
	for _, h := range status.Hosts[:len(c.Masters)] {
		if h.State == hosts.On {
			return h.Name, nil
		}
	}
	return "", errors.New("no master is on")
}

// Hactl runs hactl on a host, and returns its standard output. The error is a *hosts.ExecError, with
// the exit code and stderr.
func (c *Cluster) Hactl(ctx context.Context, host string, args ...string) (string, error) {
	// All hosts share one disk, whose speed says nothing about any of them.
	return c.Exec(ctx, host, append([]string{"env", "HACTL_IGNORE_PREFLIGHT=DiskFsync", hostcluster.Hactl}, args...)...)
}

// Kubectl runs kubectl as the administrator on Master, and returns its standard output. The error
// contains stderr.
func (c *Cluster) Kubectl(ctx context.Context, args ...string) (string, error) {
	return c.kubectl(ctx, "", args...)
}

// Apply applies the objects of a manifest, with more arguments for kubectl apply.
func (c *Cluster) Apply(ctx context.Context, manifest string, args ...string) error {
	_, err := c.kubectl(ctx, manifest, append([]string{"apply", "-f", "-"}, args...)...)
	return err
}

func (c *Cluster) kubectl(ctx context.Context, stdin string, args ...string) (string, error) {
	master, err := c.Master(ctx)
	if err != nil {
		return "", err
	}
	cmd, err := c.Command(ctx, master, append([]string{hostcluster.Kubectl, "--kubeconfig", adminConf}, args...)...)
	if err != nil {
		return "", err
	}
	var stderr strings.Builder
	cmd.Stdin, cmd.Stderr = strings.NewReader(stdin), &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("kubectl %s on %s: %w: %s", strings.Join(args, " "), master, err, stderr.String())
	}
	return string(out), err
}

// Kubeconfig returns the administrator's kubeconfig for a master's balancer. Its server can be reached
// from the hosts and from the lab's own end.
func (c *Cluster) Kubeconfig(ctx context.Context, master string) ([]byte, error) {
	h, err := c.Named(master)
	if err != nil {
		return nil, err
	}
	text, err := h.ReadFile(ctx, adminConf)
	if err != nil {
		return nil, err
	}
	k, err := pki.ParseKubeconfig(text)
	if err != nil {
		return nil, err
	}
	k.Server = fmt.Sprintf("https://%s:6443", h.Address())
	return k.Marshal()
}

// REST is Kubeconfig for a client in this process.
func (c *Cluster) REST(ctx context.Context, master string) (*rest.Config, error) {
	text, err := c.Kubeconfig(ctx, master)
	if err != nil {
		return nil, err
	}
	cfg, err := clientcmd.RESTConfigFromKubeConfig(text)
	if err != nil {
		return nil, err
	}
	cfg.Dial, cfg.QPS = c.DialContext, -1
	return cfg, nil
}

// fine matches an object that is ready, a pod that has completed, or one that a shutdown has stopped or refused.
var fine = regexp.MustCompile(`^True\b|Succeeded/|Failed/(Terminated|NodeShutdown)$`)

// Ready returns nil if hactl finds the cluster healthy, and every node, every pod in kube-system and
// every APIService is ready.
func (c *Cluster) Ready(ctx context.Context) error {
	master, err := c.Master(ctx)
	if err != nil {
		return err
	}
	if _, err := c.Report(ctx, master); err != nil {
		return err
	}
	const conditions = `jsonpath={range .items[*]}{.kind}/{.metadata.name} ` +
		`{.status.conditions[?(@.type=="Ready")].status}{.status.conditions[?(@.type=="Available")].status} {.status.phase}/{.status.reason}{"\n"}{end}`
	out, err := c.Kubectl(ctx, "get", "--namespace=kube-system", "nodes,pods,deployments,apiservices", "-o", conditions)
	for line := range strings.Lines(out) {
		if name, status, _ := strings.Cut(strings.TrimSpace(line), " "); !fine.MatchString(status) {
			err = errors.Join(err, fmt.Errorf("%s is not ready", name))
		}
	}
	return err
}

// Await waits until the cluster is Ready.
func (c *Cluster) Await(ctx context.Context) error {
	for end := time.Now().Add(Patience); ; {
		asked := time.Now()
		err := c.Ready(ctx)
		pause := min(4*time.Since(asked), 3*time.Second) // the question competes with the cluster for the processors
		if err == nil || time.Now().After(end) || !sleep.For(ctx, pause) {
			return err
		}
	}
}

// Diagnosis returns the state of the pods, and the last messages of every host's units.
func (c *Cluster) Diagnosis(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	var b strings.Builder
	for _, h := range c.Hosts() {
		out, err := h.Exec(ctx, "journalctl", "--no-pager", "-o", "short-precise", "-n", "60", "-u", "hactl*", "-u", "kube*", "-u", "podmaster*")
		fmt.Fprintf(&b, "=== %s (%v)\n%s", h.Name(), err, out)
	}
	for _, what := range [][]string{{"nodes,pods", "-o", "wide"}, {"events", "--field-selector=type=Warning"}} {
		out, err := c.Kubectl(ctx, append([]string{"get", "--all-namespaces"}, what...)...)
		fmt.Fprintf(&b, "=== %s (%v)\n%s", what[0], err, out)
	}
	return b.String()
}
