package worker

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/conditions"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/netcheck"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/ops/unitwatch"
	"github.com/hactl/hactl/internal/units"
)

// node is the Node of this machine's name.
type node corev1.Node

// ready reports whether the node is ready, and if not, why.
func (n node) ready() (yes bool, why string) {
	if c := conditions.OfNode((*corev1.Node)(&n), corev1.NodeReady); c.Type != "" {
		return c.Status == corev1.ConditionTrue, c.Message
	}
	return false, "it has not reported its state yet"
}

// waitsFor explains what a node that is not ready lacks.
func waitsFor(why string, s *joining.Settings) string {
	if strings.Contains(why, "NetworkPluginNotReady") || strings.Contains(why, "cni ") {
		if s != nil && s.Network {
			return "the node is registered; it is ready once the pod network's pod runs here, which may have to pull images"
		}
		return "the node is registered; it is ready once the cluster has a network plugin, which is installed once for all nodes (docs/workers.md)"
	}
	return "the node is registered, but not ready: " + why
}

// servingFile exists once the masters have approved the kubelet's serving certificate.
func servingFile(l layout.Layout) string {
	return filepath.Join(l.Under("/var/lib/kubelet/pki"), "kubelet-server-current.pem")
}

// clientFile is the kubelet's certificate as a node.
func clientFile(l layout.Layout) string {
	return filepath.Join(l.Under("/var/lib/kubelet/pki"), "kubelet-client-current.pem")
}

// lookUp returns the Node of this machine's name, which is empty if there is none, and this machine's addresses.
func (r *run) lookUp(ctx context.Context, api *apiclient.Client) (n node, own []ownAddress, err error) {
	if err := api.Get(ctx, apiclient.Nodes, r.record.Node, &n); err != nil && !apiclient.Is(err, http.StatusNotFound) {
		return n, nil, err
	}
	own, err = ownAddresses()
	return n, own, err
}

// ready waits until the node is ready. It asks through the control-plane endpoint that the node will use.
func (r *run) ready(ctx context.Context) (string, error) {
	l := r.cfg.Layout
	labelled := r.cfg.master == nil || r.settings == nil
	tainted, registered := "", false
	var api *apiclient.Client // kept while it works, since a TLS handshake costs more than the request
	disconnect := func() {
		if api != nil {
			api.Close()
			api = nil
		}
	}
	defer disconnect()
	watch := unitwatch.New(r.cfg.Host, r.Say)
	err := r.until(ctx, "journalctl -u kubelet; then run the same command again to continue", func(ctx context.Context) (_ string, err error) {
		if err := watch.Check(ctx, kubeletUnit, master.Balancer); err != nil {
			return "", err
		}
		if api == nil {
			if api, err = kube.API(l.Kubeconfig("kubelet")); err != nil {
				return r.kubeletWaits(ctx), nil //nolint:nilerr // the kubelet has not created it yet
			}
		}
		var n node
		err = api.Get(ctx, apiclient.Nodes, r.record.Node, &n)
		switch {
		case err != nil && registered && wasDeleted(ctx, api, r.record.Node, r.settings):
			registered = false
			return "the cloud controller has deleted the node, which registers again", errors.Join(r.forgetSubnet(), r.cfg.Host.Restart(ctx, kubeletUnit, false))
		case apiclient.Is(err, http.StatusNotFound) && r.settings != nil && r.settings.Cloud:
			return r.kubeletWaits(ctx) + "; or the cloud controller has deleted it, because no instance has its name", nil
		case apiclient.Is(err, http.StatusNotFound):
			return r.kubeletWaits(ctx), nil
		case err != nil:
			disconnect() // the kubelet may have new credentials by the next attempt
			return "the API does not respond through this machine's load balancer: " + err.Error(), nil
		}
		registered = true
		if err := errors.Join(r.label(ctx, api, n), r.readdress(ctx, api, n)); err != nil {
			return "", err
		}
		// The token is no longer needed.
		if err := ondisk.Remove(l.Kubeconfig("bootstrap-kubelet")); err != nil {
			return "", err
		}
		if !labelled {
			if err := r.labelMaster(ctx); err != nil {
				return err.Error(), nil //nolint:nilerr // it is the reason for waiting
			}
			labelled = true
		}
		if ready, why := n.ready(); !ready && !r.registerOnly {
			r.explainPods(ctx, api)
			return waitsFor(why, r.settings), nil
		}
		if _, asks := n.Labels[joining.NewLabel]; asks && r.named.Name != "" && r.cfg.master == nil {
			return "the masters have not given the node its labels yet", nil
		}
		if conditions.Uninitialized((*corev1.Node)(&n)) { // the controller may only come after all nodes
			tainted = ", and takes ordinary pods once the cloud controller has initialized it"
		}
		return "", nil
	})
	if err != nil {
		return "", r.withPodProblem(err)
	}
	if r.registerOnly {
		return "node " + r.record.Node + " is registered", nil
	}
	if r.settings != nil && !r.settings.Complete {
		r.record.Checked = true
		err = r.record.write(l)
	}
	return "node " + r.record.Node + " is ready" + tainted + r.serving(ctx), err
}

// prove checks the pod network from a pod on this node.
func (r *run) prove(ctx context.Context) (string, error) {
	l := r.cfg.Layout
	text, err := os.ReadFile(kubeletConfigFile(l))
	if err != nil {
		return "", err
	}
	var kubelet struct{ StaticPodPath string }
	if err := yaml.Unmarshal(text, &kubelet); err != nil {
		return "", err
	}
	if kubelet.StaticPodPath == "" {
		return "not checked: the kubelet has no staticPodPath", nil
	}
	api, err := kube.API(l.Kubeconfig("kubelet"))
	if err != nil {
		return "", err
	}
	defer api.Close()
	note, err := r.cfg.Prove(ctx, netcheck.Config{
		Node: r.record.Node, API: api, Image: r.settings.Pause, StaticPods: l.Under(kubelet.StaticPodPath), Cloud: r.settings.Cloud, Waiting: r.SayWaiting,
		Explain: func(ctx context.Context) { r.explainPods(ctx, api) },
	})
	if err != nil {
		return "", r.withPodProblem(err)
	}
	r.record.Checked = true
	return note, r.record.write(l)
}

// kubeletWaits says why the kubelet has not registered the node yet.
func (r *run) kubeletWaits(ctx context.Context) string {
	s, err := r.cfg.Host.State(ctx, kubeletUnit)
	if runs := s.Active == units.Active && s.LastExit == ""; err != nil || runs {
		return "kubelet has not registered the node yet"
	}
	return fmt.Sprintf("kubelet has not registered the node yet; it is %s, and exited before: %s (journalctl -u kubelet)", s.Active, s.LastExit)
}

// label adds new labels to a node that existed before. Kubelet only sets them on a new one.
func (r *run) label(ctx context.Context, api *apiclient.Client, n node) error {
	missing := object{}
	if _, left := n.Labels[joining.LeftLabel]; left {
		missing[joining.LeftLabel] = nil // it has left without being deleted, and must not be deleted later
	}
	for _, l := range r.record.Labels {
		if key, value, _ := strings.Cut(l, "="); n.Labels[key] != value {
			missing[key] = value
		}
	}
	if len(missing) == 0 {
		return nil
	}
	return api.Patch(ctx, apiclient.Nodes, n.Name, object{"metadata": object{"labels": missing}})
}

// servingWithin is how long the masters may take to approve a serving certificate.
const servingWithin = 30 * time.Second

// serving waits a little for the certificate that kubectl logs and exec need, and says so if it
// does not come.
func (r *run) serving(ctx context.Context) string {
	if text, err := os.ReadFile(kubeletConfigFile(r.cfg.Layout)); err != nil || !strings.Contains(string(text), "serverTLSBootstrap: true") {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, servingWithin)
	defer cancel()
	issued := func(context.Context) error { _, err := os.Stat(servingFile(r.cfg.Layout)); return err }
	if (steps.Wait{Every: pause}).Retry(ctx, issued) != nil {
		return "; kubectl logs and exec wait for its serving certificate: kubectl get csr, on a master"
	}
	return ""
}
