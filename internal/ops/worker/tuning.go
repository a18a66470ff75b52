package worker

import (
	"context"
	"errors"
	"maps"
	"strings"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/eviction"
	"github.com/hactl/hactl/internal/ops/unitwatch"
	"github.com/hactl/hactl/internal/units"
)

// This file is how a running node gets other settings for its kubelet and its kernel. The record only takes them when the
// kubelet has come back. Until then, any join that does not wait goes back to the former ones.

const (
	comeBackWithin = 3 * time.Minute
	// provenAfter is how long a kubelet must have run. It renews its lease before some of its managers have started.
	provenAfter = 5 * time.Second
)

// tuning returns the settings that this run gives the node.
func (r *run) tuning() config.Tuning {
	if keeps := r.wasNode && r.keepsTuning; keeps || r.settings == nil {
		return r.record.Tuning
	}
	return r.settings.TuningOf(r.record.Node)
}

// acceptTuning records the new settings, or goes back to the former ones if the kubelet does not run with them.
func (r *run) acceptTuning(ctx context.Context) error {
	wanted := r.tuning()
	if r.wasNode && wanted.Digest() != r.record.Tuning.Digest() {
		if err := r.awaitKubelet(ctx); err != nil {
			return r.takeTuningBack(context.WithoutCancel(ctx), err)
		}
	}
	r.record.Tuning = wanted
	return r.showThresholds()
}

// showThresholds puts the thresholds for eviction where sandboxed units can read them.
func (r *run) showThresholds() (err error) {
	thresholds := maps.Clone(r.record.Tuning.Kubelet)
	maps.DeleteFunc(thresholds, func(field string, _ any) bool { return !strings.Contains(strings.ToLower(field), "eviction") })
	var text []byte
	if len(thresholds) > 0 {
		text, err = yaml.Marshal(thresholds)
	}
	return errors.Join(err, keepFile(r.cfg.Layout.Under(eviction.ClusterFile), string(text)))
}

func (r *run) takeTuningBack(ctx context.Context, cause error) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	r.keepsTuning = true
	text, err := r.kubeletText()
	if err == nil {
		err = errors.Join(r.tuneKernel(ctx), r.place(kubeletConfigFile(r.cfg.Layout), text, 0o644, kubeletMark))
	}
	if err == nil {
		err = r.cfg.Host.Restart(ctx, kubeletUnit, false)
	}
	outcome := "it has its former settings again"
	if err != nil {
		outcome = "the former settings could not be put back: " + err.Error()
	}
	return exitcode.Errorf(exitcode.Failed, "the kubelet has not come back with the new kubelet and sysctls of cluster.yaml (%w); %s", cause, outcome).
		WithHint("journalctl -u kubelet; correct cluster.yaml, and run the same command again. " +
			"For another cpuManagerPolicy or memoryManagerPolicy, first drain the node, and remove /var/lib/kubelet/*_manager_state")
}

// awaitKubelet waits until the running kubelet has proved itself. The node's condition does not tell: it stays ready for a while without one.
func (r *run) awaitKubelet(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, comeBackWithin)
	defer cancel()
	api, err := kube.API(r.cfg.Layout.Kubeconfig("kubelet"))
	if err != nil {
		return err
	}
	defer api.Close()
	watch := unitwatch.New(r.cfg.Host, r.Say)
	return r.until(ctx, "journalctl -u kubelet", func(ctx context.Context) (string, error) {
		if err := watch.Check(ctx, kubeletUnit); err != nil {
			return "", err
		}
		var lease coordinationv1.Lease // its time is from this machine's clock
		_ = api.Get(ctx, apiclient.Leases.In(corev1.NamespaceNodeLease), r.record.Node, &lease)
		s, err := r.cfg.Host.State(ctx, kubeletUnit)
		if renewed := lease.Spec.RenewTime; s.Active != units.Active || renewed == nil || renewed.Sub(s.Since) < provenAfter {
			return "the kubelet has not reported with its new settings yet", err
		}
		return "", nil
	})
}
