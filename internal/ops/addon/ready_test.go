package addon

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/workload"
)

func TestWaitingForAll(t *testing.T) {
	const timeout, heals = 10 * time.Minute, 3 * time.Minute
	type states = map[string]addons.State
	lacks := func(name string, cause workload.Cause, serves bool) []workload.Unready {
		return []workload.Unready{{Label: name, Cause: cause, Serves: serves, Text: "the cause", Hint: "the cure"}}
	}
	for name, c := range map[string]struct {
		states  states
		unready []workload.Unready
		noNodes bool
		takes   time.Duration // with heals, all is ready then
		code    int
	}{
		"ready":                     {states: states{"dns": addons.Ready}},
		"no nodes":                  {states: states{"dns": addons.Waiting}, unready: lacks("dns", workload.NoNode, false), noNodes: true},
		"the first node is new":     {states: states{"dns": addons.Waiting}, takes: heals},
		"not applied yet":           {states: states{"dns": addons.Pending}, takes: heals},
		"a state that is outdated":  {states: states{"ingress": addons.Ready}, unready: lacks("ingress", workload.Starting, true), takes: heals},
		"a replica without a node":  {states: states{"dns": addons.Ready}, unready: lacks("dns", workload.Unschedulable, true)},
		"a slow pull":               {states: states{"dns": addons.Degraded}, unready: lacks("dns", workload.Starting, false), takes: timeout, code: exitcode.TimedOut},
		"a registry that returns":   {states: states{"dns": addons.Progressing}, unready: lacks("dns", workload.Failing, false), takes: heals},
		"a registry that is down":   {states: states{"dns": addons.Degraded}, unready: lacks("dns", workload.Failing, false), takes: grace, code: exitcode.Unhealthy},
		"it cannot be applied":      {states: states{"dns": addons.Failed}, takes: grace, code: exitcode.Unhealthy},
		"a node is off":             {states: states{"network": addons.Degraded}, unready: lacks("network", workload.NodeLost, true), takes: settleTime},
		"its only node is off":      {states: states{"shop": addons.Progressing}, unready: lacks("shop", workload.NodeLost, false), takes: settleTime, code: exitcode.Unhealthy},
		"tainted masters":           {states: states{"logging": addons.Progressing}, unready: lacks("logging", workload.NoNode, false), takes: settleTime},
		"no node for one's own":     {states: states{"shop": addons.Progressing}, unready: lacks("shop", workload.NoNode, false), takes: settleTime, code: exitcode.Unhealthy},
		"a network that comes late": {states: states{"dns": addons.Progressing}, unready: lacks("dns", workload.NoNetwork, false), takes: settleTime},
		"the built-in network":      {states: states{"dns": addons.Progressing, "network": addons.Ready}, unready: lacks("dns", workload.NoNetwork, false), takes: heals},
		"a network in the file":     {states: states{"shop": addons.Progressing, "cni": addons.Progressing}, unready: lacks("shop", workload.NoNetwork, false), takes: heals},
		"a probe that never passes": {states: states{"shop": addons.Degraded}, unready: lacks("shop", workload.Starting, false), takes: grace, code: exitcode.Unhealthy},
		"a roll-out behind a lost node": {
			states: states{"shop": addons.Progressing}, takes: settleTime, code: exitcode.Unhealthy,
			unready: []workload.Unready{{Label: "shop", Cause: workload.NodeLost, Serves: true, Outdated: true, Text: "the cause", Hint: "the cure"}},
		},
		"a built-in add-on's only pod is lost": {
			states: states{"storage": addons.Progressing}, unready: lacks("storage", workload.NodeLost, false), takes: moveTime, code: exitcode.Unhealthy,
		},
		"a lost volume": {
			states: states{"shop": addons.Progressing}, unready: append(lacks("shop", workload.Starting, false), lacks("shop", workload.VolumeLost, false)...),
			takes: settleTime, code: exitcode.Unhealthy,
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			var all []addons.Addon
			for name, state := range c.states {
				a := absent(name)
				a.Enabled, a.Objects, a.Status.State = true, 1, state
				all = append(all, a)
			}
			var said strings.Builder
			s, began := &session{Options: Options{Timeout: timeout, Progress: &said}}, time.Now()
			left, err := s.outwait(t.Context(), func(obstacle) bool { return true }, func(context.Context) ([]obstacle, error) {
				switch since := time.Since(began); {
				case c.takes == heals && since >= heals:
					return nil, nil
				case since > moveTime+15*time.Second:
					return nil, errors.New("a master is lost")
				}
				return obstacles(all, !c.noNodes, c.unready), nil
			})
			if took := time.Since(began); exitcode.Of(err) != c.code || took < c.takes || took > c.takes+10*time.Second {
				t.Errorf("%s: after %v: %v", name, took, err)
			}
			told := fmt.Sprint(err)
			if err == nil {
				told = fmt.Sprint(left)
			}
			if stays := c.unready != nil && c.takes != 0 && c.takes != heals; stays != strings.Contains(told, "is not ready: the cause\n    try: the cure") {
				t.Errorf("%s: %s", name, told)
			}
			if strings.Contains(name, "registry") && strings.Count(said.String(), "warning: add-on dns is not ready: the cause\n") != 1 {
				t.Errorf("%s: it has said: %s", name, &said)
			}
		})
	}
}

// The built-in add-ons that no node takes are excused, but not the nodes that wait for the cloud controller.
func TestUninitializedNodesEndTheWait(t *testing.T) {
	for kind, code := range map[string]int{workload.Uninitialized: exitcode.Unhealthy, "older": 0} {
		synctest.Test(t, func(t *testing.T) {
			x := sighting{obstacles: []obstacle{{addon: "metrics", patience: settleTime, excused: true}}}
			x.addCloud([]workload.CloudFault{{Kind: kind, Text: "the cause"}})
			s := &session{Options: Options{Timeout: time.Hour, Progress: &strings.Builder{}}}
			_, err := s.outwait(t.Context(), func(obstacle) bool { return true }, func(context.Context) ([]obstacle, error) { return x.obstacles, nil })
			if exitcode.Of(err) != code || strings.Count(fmt.Sprint(err, x.notes), "the cause") != 1 {
				t.Errorf("%s: %v; notes: %v", kind, err, x.notes)
			}
		})
	}
}

func TestTheIngressMustServe(t *testing.T) {
	var answers sync.Map // of the API and the ingress, by the end of the path
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		switch text, has := answers.Load(path.Base(r.URL.Path)); {
		case !has, r.URL.Path == "/cart" && r.Host != "shop.test":
			http.NotFound(w, r)
		case text == "":
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			fmt.Fprint(w, text)
		}
	}))
	defer server.Close()
	_, port, _ := net.SplitHostPort(server.Listener.Addr().String())
	in := ingress{api: apiclient.Over(server.Client(), server.URL), port: port}
	const none, one = `{"items": []}`, `{"items": [{}]}`
	answers.Store("ipaddresspools", none)
	answers.Store("servicel2statuses", none)
	answers.Store("default", "{}")
	answers.Store("ingresses", `{"items": [{"spec": {"rules": [{"host": "shop.test", "http": {"paths": [{"path": "/cart"}]}}]}},
		{"spec": {"ingressClassName": "other", "defaultBackend": {}}}]}`)
	for _, step := range []struct {
		name, answer, want string
		excused            bool
	}{
		{"pods", `{"items": [{"status": {"hostIP": "127.0.0.1", "conditions": [{"type": "Ready", "status": "True"}]}}]}`, "", false}, // an old route's 404 is its own
		{"pods", `{"items": [{"metadata": {"creationTimestamp": "2999-01-01T00:00:00Z"}, "status": {"hostIP": "127.0.0.1", "conditions": [{"type": "Ready", "status": "True"}]}}]}`, "404 Not Found for shop.test/cart", true},
		{"cart", "", "503", true},
		{"cart", "a page", "", false},
		{"traefik", `{"metadata": {"name": "traefik"}, "spec": {"type": "LoadBalancer"}}`, "no pool", true},
		{"ipaddresspools", one, "has given it none", false},
		{"traefik", `{"metadata": {"name": "traefik", "annotations": {"metallb.io/ip-allocated-from-pool": "default"}},
			"spec": {"type": "LoadBalancer"}, "status": {"loadBalancer": {"ingress": [{"ip": "127.0.0.1"}]}}}`, "no node announces", false},
		{"servicel2statuses", one, "", false},
		{"cart", "", "503", true},
		{"pods", `{"items": [{"metadata": {"creationTimestamp": "2999-01-01T00:00:00Z", "ownerReferences": [{"kind": "DaemonSet"}]},
			"status": {"hostIP": "127.0.0.1", "conditions": [{"type": "Ready", "status": "True"}]}}]}`, "503", true},
		{"traefik", `{"metadata": {"name": "traefik"}, "spec": {"type": "LoadBalancer"}}`, "no cloud controller", true},
		{"traefik", `{"metadata": {"name": "traefik"}, "spec": {"type": "LoadBalancer"}, "status": {"loadBalancer": {"ingress": [{"hostname": "lb.test"}]}}}`, "127.0.0.1", true},
		{"cart", "a page", "", false},
	} {
		answers.Store(step.name, step.answer)
		got, err := in.obstacles(t.Context(), nil)
		if err != nil || (got == nil) != (step.want == "") || got != nil && (!strings.Contains(got[0].text, step.want) || got[0].excused != step.excused) {
			t.Errorf("%+v: %v, %v", step, got, err)
		}
	}
}

func TestOnlyTheFilesReleasesAreAwaited(t *testing.T) {
	got := releaseObstacles([]string{"db/db"}, []workload.Unready{{Release: "db/db", Cause: workload.Failing}, {Release: "theirs/db", Cause: workload.Failing}})
	if len(got) != 1 || got[0].addon != "db" || got[0].excused || got[0].patience != grace {
		t.Errorf("%+v", got)
	}
}
