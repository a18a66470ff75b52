//go:build lab

package whole

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/test/hostcluster"
	"github.com/hactl/hactl/test/must"
)

// extensions calls a webhook and an aggregated API through chosen API servers.
type extensions struct {
	site
	namespace string
}

// call returns an error unless master's own API server gets three answers in a row from both.
func (e extensions) call(master string) error {
	cfg := must.Get(e.REST(e.t.Context(), master))(e.t)
	cfg.Host = strings.Replace(cfg.Host, ":6443", ":6444", 1)
	api := e.client(cfg)
	for range 3 {
		refused := map[string]any{"metadata": map[string]string{"name": "refused"}}
		err := api.Do(e.t.Context(), http.MethodPost, "/api/v1/namespaces/"+e.namespace+"/configmaps?dryRun=All", refused, nil)
		if !strings.Contains(fmt.Sprint(err), "podwork refuses it") {
			return fmt.Errorf("the webhook was not heard on %s: %w", master, err)
		}
		if err := api.Do(e.t.Context(), http.MethodGet, "/apis/metrics.k8s.io/v1beta1/nodes/w1", nil, nil); err != nil {
			return fmt.Errorf("metrics on %s: %w", master, err)
		}
	}
	return nil
}

// work waits until the calls succeed on each master.
func (e extensions) work(after string, masters ...string) {
	e.t.Helper()
	began := time.Now()
	e.until("the webhook and the metrics "+after, func() error {
		for _, master := range masters {
			if err := e.call(master); err != nil {
				return err
			}
		}
		return nil
	})
	e.t.Logf("%s: three calls in a row on each master had succeeded after %v", after, time.Since(began).Round(time.Second))
}

// keep waits until each master has n tunnels of its own. Calls would also succeed through borrowed ones.
func (e extensions) keep(n int, masters ...string) {
	e.t.Helper()
	want := fmt.Sprintf("%d tunnels", n)
	for _, master := range masters {
		e.until(want+" on "+master, func() error {
			if got := e.sh(master, "systemctl show --property=StatusText --value hactl-egress.service"); got != want {
				return fmt.Errorf("its proxy says %q", got)
			}
			return nil
		})
	}
}

// warns waits until the status has a reason with the code, or no longer has.
func (e extensions) warns(code string, want bool) {
	e.t.Helper()
	e.until(fmt.Sprintf("%s in the status: %v", code, want), func() error {
		r, err := e.Report(e.t.Context(), "m1")
		if err == nil && slices.ContainsFunc(r.Reasons, func(x status.Reason) bool { return x.Code == code }) != want {
			err = fmt.Errorf("the reasons are %v", r.Reasons)
		}
		return err
	})
}

func loseTunnels(s site) {
	t := s.t
	ctx, e := t.Context(), extensions{s, s.namespace()}
	s.apply(s.must(Webhook(e.namespace)))
	t.Cleanup(func() {
		if _, err := s.Kubectl(context.WithoutCancel(ctx), "delete", "validatingwebhookconfiguration", e.namespace); err != nil {
			t.Error(err)
		}
	})
	s.apply(apiClientPod, "-n", e.namespace)
	s.kubectl("rollout", "status", "-n", e.namespace, "deployment/webhook", "--timeout", Patience.String())
	s.spread("w1", "w2")
	s.prints("m1", "nodes: 2; failover: traffic", hostcluster.Hactl+" status")
	e.keep(2, "m1", "m2", "m3")
	e.work("at first", "m1", "m2", "m3")

	const lost, left = "w2", "w1" // each has a pod of the webhook
	s.ok(s.PowerOff(ctx, lost))
	s.sh("m1", "systemctl kill --signal KILL hactl-egress.service") // before it has noticed
	e.work("without a worker", "m1", "m2", "m3")
	s.prints("m1", "node w2 is silent, and out of Services", hostcluster.Hactl+" status")
	s.spread(left)
	s.says("10.96.0.1", "exec", "-n", e.namespace, "client", "--", "nslookup", "-type=a", "kubernetes.default.svc.cluster.local")
	s.kubectl("delete", s.kubectl("create", "namespace", "brief", "-o", "name"), "--timeout=5m") // it needs all aggregated APIs
	s.ok(s.PowerOff(ctx, "m2"))
	e.work("without a worker and a master", "m1", "m3")
	s.ok(s.PowerOn(ctx, lost, "m2"))
	s.await()
	s.spread("w1", "w2")

	// The returned worker must find all masters by itself.
	s.sh(left, "systemctl stop hactl-tunnel")
	e.keep(1, "m1", "m2", "m3")
	e.work("through the worker that returned", "m1", "m2", "m3")

	s.ok(s.Cut(ctx, lost, "m3"))
	e.keep(0, "m3")
	e.work("through the other masters' tunnels", "m3")
	s.ok(s.HealBetween(ctx, lost, "m3"))

	s.sh(lost, "systemctl stop hactl-tunnel")
	e.warns(status.CodeServicesUnreachable, true)
	e.warns(status.CodeAPIServiceDown, true)
	s.kubectl("logs", "-n", e.namespace, "deployment/webhook") // kubelets need no tunnel
	s.sh(lost, "systemctl start hactl-tunnel")
	s.sh(left, "systemctl start hactl-tunnel")
	e.work("with tunnels again", "m1", "m2", "m3")
	e.warns(status.CodeServicesUnreachable, false)
}
