package worker

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/base/pressure"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/older"
	"github.com/hactl/hactl/internal/units"
)

// Codes of a worker's reasons, besides status.CodeProcessNotActive, CodeFrontDoor and CodePodAccess.
const (
	codeLeft     = "node-left"      // hactl leave has run
	codeNotReady = "node-not-ready" // the node is not registered, or not ready
)

// statusTimeout is how long systemd and the API may each take to answer.
const statusTimeout = 3 * time.Second

// Status is what `hactl status` prints on a machine that is only a worker, and cannot ask the
// masters' agents or etcd. Its JSON is a contract (docs/reference/json.md).
type Status struct {
	APIVersion string          `json:"apiVersion"`
	Kind       string          `json:"kind"`
	Cluster    string          `json:"cluster"`
	Node       string          `json:"node"`
	Time       time.Time       `json:"time"`
	Verdict    status.Verdict  `json:"verdict"` // of this node
	Reasons    []status.Reason `json:"reasons"`
}

// Units reports the state of systemd's units.
type Units interface {
	State(ctx context.Context, name string) (units.State, error)
}

// Check returns the status of the worker with the record r.
func Check(ctx context.Context, l layout.Layout, r Record, units Units) *Status {
	s := &Status{
		APIVersion: status.APIVersion, Kind: "WorkerStatus", Cluster: r.Cluster, Node: r.Node, Time: time.Now().UTC(),
		Verdict: status.Healthy, Reasons: []status.Reason{},
	}
	if r.Left {
		s.add(status.LevelDown, codeLeft, "hactl join --worker TOKEN, or hactl reset", "it has left the cluster")
		return s
	}
	s.checkUnit(ctx, units, kubeletUnit, status.LevelDown)
	s.checkNode(ctx, l, r.Settings)
	s.checkUnit(ctx, units, follower+".timer", status.LevelDegraded)                    // without it, new masters and CAs are missed
	if fault := podsFault(ctx, r, units); fault != "" && r.Settings.Service.IsValid() { // of the filter alone, the masters warn
		s.add(status.LevelDegraded, status.CodePodAccess, "journalctl -u "+podsName+"; hactl join --worker",
			"pods do not use the balancer, or VXLAN is open: %s", fault)
	}
	return s
}

// Watch checks the worker at an interval until ctx ends, which is not an error. It calls show with
// the first status, and whenever the reasons change.
func Watch(ctx context.Context, l layout.Layout, r Record, units Units, every time.Duration, show func(*Status) error) error {
	var last *Status
	for range sleep.Rounds(ctx, every) {
		s := Check(ctx, l, r, units)
		if changed := last == nil || !slices.Equal(last.Reasons, s.Reasons); changed && ctx.Err() == nil {
			if err := show(s); err != nil {
				return err
			}
		}
		last = s
	}
	return nil
}

// add adds a reason. The most serious ones must come first.
func (s *Status) add(level status.Level, code, hint, format string, args ...any) *status.Reason {
	s.Reasons = append(s.Reasons, status.Reason{Level: level, Code: code, Object: s.Node, Hint: hint, Text: fmt.Sprintf(format, args...)})
	s.Verdict = status.Degraded
	if s.Reasons[0].Level == status.LevelDown {
		s.Verdict = status.Down
	}
	return &s.Reasons[len(s.Reasons)-1]
}

func (s *Status) checkUnit(ctx context.Context, all Units, name string, level status.Level) {
	ctx, cancel := pressure.WithTimeout(ctx, statusTimeout)
	defer cancel()
	switch state, err := all.State(ctx, name); {
	case err != nil:
		s.add(level, status.CodeProcessNotActive, "hactl join --worker", "%s: %v", name, err)
	case state.Active != units.Active:
		s.add(level, status.CodeProcessNotActive, "systemctl status "+name, "%s is %s", name, state.Active)
	}
}

// checkNode asks for the node as the kubelet does: through this machine's balancer.
func (s *Status) checkNode(ctx context.Context, l layout.Layout, settings *joining.Settings) {
	api, err := kube.API(l.Kubeconfig("kubelet"))
	if err != nil {
		s.add(status.LevelDown, codeNotReady, "hactl join --worker TOKEN", "%v: %v", errNotNode, err).Kind = status.KindNoCertificate
		return
	}
	defer api.Close()
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	var n node
	err = api.Get(ctx, apiclient.Nodes, s.Node, &n)
	switch ready, why := n.ready(); {
	case apiclient.Is(err, http.StatusNotFound):
		s.add(status.LevelDown, codeNotReady, "journalctl -u kubelet", "the cluster has no node of this name")
	case apiclient.Is(err, http.StatusUnauthorized), apiclient.Is(err, http.StatusForbidden):
		s.add(status.LevelDown, codeNotReady, rejoinHint(l), "the cluster refuses this node's certificate: %v", err)
	case err != nil:
		r := s.add(status.LevelDown, status.CodeFrontDoor, "systemctl status hactl-lb; hactl status, on a master",
			"the API does not answer through this machine's balancer: %v", err)
		if errors.Is(err, context.DeadlineExceeded) {
			r.Kind = status.KindTimeout
		}
	case !ready:
		s.add(status.LevelDown, codeNotReady, "journalctl -u kubelet", "%s", waitsFor(why, settings))
	}
}

// rejoinHint says how to replace the node's certificate. A join keeps one that is still valid.
func rejoinHint(l layout.Layout) string {
	_, err := asNode(l)
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired && time.Now().After(invalid.Cert.NotAfter) {
		return "it has expired: hactl join --worker TOKEN; or, on your own machine, hactl apply --rejoin NAME"
	}
	return "hactl reset, then hactl join --worker TOKEN"
}

// ReachesAPI reports whether an API server has answered the worker, if only to say that its node is not ready.
func (s *Status) ReachesAPI() bool {
	return s.Node != "" && !slices.ContainsFunc(s.Reasons, func(r status.Reason) bool {
		return r.Code == status.CodeFrontDoor || r.Code == codeLeft || older.KindOf(r) == status.KindNoCertificate
	})
}
