package bootstrap

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/images"
	"github.com/hactl/hactl/internal/kube/podwait"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/staticpod"
)

// With supervisor: kubelet, a master first serves under systemd, because its kubelet is set up through the
// API, and a repair must not depend on it. The last step then moves the components into static pods.

// supervised returns the configuration with the supervisor that this master is ready for.
func (r *run) supervised(ctx context.Context) (*config.Cluster, error) {
	if !r.cluster.StaticPods() || r.podsWork {
		return r.cluster, nil
	}
	if in, err := r.inPods(); err != nil || in && !r.repairs() && !r.startsKubelet(ctx) {
		return r.cluster, err
	}
	c := *r.cluster
	c.Supervisor = config.SupervisorSystemd
	return &c, nil
}

// startsKubelet reports whether the kubelet is down, and this command's last step will start it. The steps
// before would wait for a pod in vain.
func (r *run) startsKubelet(ctx context.Context) bool {
	if r.cfg.Node == nil {
		return false
	}
	s, err := r.cfg.Host.State(ctx, kubeletUnit)
	return errors.Is(err, units.ErrNoUnit) || err == nil && s.Active != units.Active
}

// inPods reports whether the installed units have stand-ins.
func (r *run) inPods() (bool, error) {
	text, err := r.cfg.Host.Installed(apiServerUnit)
	return staticpod.InUnit(text), err
}

const kubeletUnit, trialPod = "kubelet.service", "hactl-trial"

// trialWithin is how long a kubelet may take to start a pod, and to pull its image.
const trialWithin = 2 * time.Minute

// moveIntoPods restarts Kubernetes' components as static pods, each in its turn, if they should be and are
// not. It first has the kubelet run a trial pod, so that one that cannot does not cost the API server.
func (r *run) moveIntoPods(ctx context.Context) (note string, err error) {
	if !r.cluster.StaticPods() {
		return "", nil
	}
	if in, err := r.inPods(); in || err != nil {
		return "", err
	}
	r.Say("trying whether the kubelet starts a static pod")
	if err := r.tryPod(ctx); err != nil {
		if r.repairs() && ctx.Err() == nil {
			return "; " + err.Error() + "; to continue: hactl bootstrap", nil
		}
		return "", err
	}
	r.podsWork = true
	for _, step := range []func(context.Context) (string, error){r.units, r.start, r.serve} {
		if _, err := step(ctx); err != nil {
			return "", err
		}
	}
	return "; Kubernetes' components are static pods", nil
}

func (r *run) tryPod(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, trialWithin, errors.New("the kubelet has not started a trial pod"))
	var explaining sync.WaitGroup
	defer explaining.Wait()
	defer cancel()
	explaining.Go(func() { r.explainPods(ctx) })
	program := filepath.Join(r.cluster.Kubernetes.BinDir, master.APIServer)
	if err := staticpod.Try(ctx, r.host.Pod(trialPod, program, "--version")); err != nil {
		return exitcode.Errorf(exitcode.Unhealthy, "Kubernetes' components still run under systemd: %w", err).
			WithHint("journalctl -u kubelet; it needs the image %s, and the staticPodPath %s; then run the same command again", images.Pause, staticpod.Manifests(r.cfg.Layout))
	}
	return nil
}

// explainPods warns of what keeps this master's pods from running, until ctx ends.
func (r *run) explainPods(ctx context.Context) {
	api, err := kube.API(r.cfg.Layout.Kubeconfig("super-admin"))
	if err != nil {
		return // the trial does not need the API
	}
	defer api.Close()
	w := podwait.Watcher{Node: strings.ToLower(r.self.Name), PodLogs: r.cfg.Layout.Under("/var/log/pods"), Warn: func(p podwait.Problem) { r.Say("%s", p.Warning()) }}
	for sleep.For(ctx, time.Second) {
		w.Look(ctx, api, false)
	}
}

// sweepPods removes the manifests of stand-ins that were killed, and have no successor.
func (c *command) sweepPods() error {
	return staticpod.Sweep(c.cfg.Layout, master.APIServer, config.KubeControllerManager, config.KubeScheduler, trialPod)
}
