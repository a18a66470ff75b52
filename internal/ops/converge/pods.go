package converge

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
	"github.com/hactl/hactl/internal/kube/images"
	"github.com/hactl/hactl/internal/kube/podwait"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/connect"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/staticpod"
)

// With supervisor: kubelet, a master first serves under systemd, because its kubelet is set up through the
// API, and a repair must not depend on the kubelet. The last step then moves the components into static pods.

// supervised returns the configuration with the supervisor that this master is ready for.
func (m *Master) supervised(ctx context.Context) (*config.Cluster, error) {
	if !m.Cluster.StaticPods() || m.trialPodRan {
		return m.Cluster, nil
	}
	in, err := m.inPods()
	if err != nil {
		return m.Cluster, err
	}
	if staysInPods := in && !m.Wanted.NodeOptional && !m.startsKubelet(ctx); staysInPods {
		return m.Cluster, nil
	}
	c := *m.Cluster
	c.Supervisor = config.SupervisorSystemd
	return &c, nil
}

// startsKubelet reports whether the kubelet is down until this command's last step. The steps
// before would wait for a pod in vain.
func (m *Master) startsKubelet(ctx context.Context) bool {
	if m.Node == nil {
		return false
	}
	s, err := m.Host.State(ctx, kubeletUnit)
	stopped := err == nil && s.Active != units.Active
	return stopped || errors.Is(err, units.ErrNoUnit)
}

// inPods reports whether the installed units have the wrappers of static pods.
func (m *Master) inPods() (bool, error) {
	text, err := m.Host.Installed(apiServerUnit)
	return staticpod.InUnit(text), err
}

const kubeletUnit, trialPod = "kubelet.service", "hactl-trial"

// trialWithin is how long a kubelet may take to start a pod, and to pull its image.
const trialWithin = 2 * time.Minute

// moveIntoPods restarts Kubernetes' components as static pods, each in its turn, if they should be and are
// not. The kubelet first runs a trial pod, so that a kubelet which cannot start pods does not cost the API server.
func (m *Master) moveIntoPods(ctx context.Context) (note string, err error) {
	if !m.Cluster.StaticPods() {
		return "", nil
	}
	if in, err := m.inPods(); in || err != nil {
		return "", err
	}
	m.Say("trying whether the kubelet starts a static pod")
	if err := m.tryPod(ctx); err != nil {
		if m.Wanted.NodeOptional && ctx.Err() == nil {
			return "; " + err.Error() + "; to continue: hactl bootstrap", nil
		}
		return "", err
	}
	m.trialPodRan = true
	for _, step := range []func(context.Context) (string, error){m.units, m.start, m.serve} {
		if _, err := step(ctx); err != nil {
			return "", err
		}
	}
	return "; Kubernetes' components are static pods", nil
}

func (m *Master) tryPod(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, trialWithin, errors.New("the kubelet has not started a trial pod"))
	var explaining sync.WaitGroup
	defer explaining.Wait()
	defer cancel()
	explaining.Go(func() { m.explainPods(ctx) })
	program := filepath.Join(m.Cluster.Kubernetes.BinDir, master.APIServer)
	if err := staticpod.Try(ctx, m.master.Pod(trialPod, program, "--version")); err != nil {
		return exitcode.Errorf(exitcode.Unhealthy, "Kubernetes' components still run under systemd: %w", err).
			WithHint("journalctl -u kubelet; it needs the image %s, and the staticPodPath %s; then run the same command again",
				images.Pause, staticpod.Manifests(m.Layout))
	}
	return nil
}

// explainPods warns of what keeps this master's pods from running, until ctx ends.
func (m *Master) explainPods(ctx context.Context) {
	api, err := connect.API(m.Layout)
	if err != nil {
		return // the trial does not need the API
	}
	defer api.Close()
	warn := func(p podwait.Problem) { m.Say("%s", p.Warning()) }
	w := podwait.Watcher{Node: strings.ToLower(m.Self.Name), PodLogs: m.Layout.Under("/var/log/pods"), Warn: warn}
	for sleep.For(ctx, time.Second) {
		w.Look(ctx, api, false)
	}
}

// sweepPods removes the manifests of wrappers that were killed, and have no successor.
func (m *Master) sweepPods() error {
	return staticpod.Sweep(m.Layout, master.APIServer, config.KubeControllerManager, config.KubeScheduler, trialPod)
}
