//go:build lab

package whole

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"

	"github.com/hactl/hactl/internal/addons/builtin"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/images"
)

// observed enables the add-ons logging and monitoring, and returns the function that disables them.
func (s site) observed() (end func()) {
	s.t.Helper()
	s.offer("logging: {enabled: true}, monitoring: {enabled: true, withoutGrafana: true}")
	both := func(command string) {
		for _, name := range []string{config.AddonLogging, config.AddonMonitoring} {
			s.hactl("m1", "addon", command, name, "--yes", "--no-wait")
		}
	}
	both("enable")
	return func() { both("disable") }
}

// logged waits until a LogsQL query finds a line, and returns its fields.
func (s site) logged(query string) map[string]string {
	s.t.Helper()
	return found(s, query, s.SearchLogs)[0]
}

// measured waits until a PromQL query has an answer.
func (s site) measured(query string) []Sample {
	s.t.Helper()
	return found(s, query, s.QueryMetrics)
}

func found[T any](s site, query string, ask func(context.Context, string) ([]T, error)) (all []T) {
	s.t.Helper()
	s.until(query, func() (err error) {
		if all, err = ask(s.t.Context(), query); err == nil && len(all) == 0 {
			err = errors.New("nothing is found")
		}
		return err
	})
	return all
}

// mastersAreObserved waits until the stores have every master's journal, audit log and metrics.
func (s site) mastersAreObserved() {
	s.t.Helper()
	for _, m := range s.Masters {
		s.logged(fmt.Sprintf(`source:=journal host.name:=%s unit:="hactl-agent.service"`, m))
		s.logged(`source:=audit host.name:=` + m)
	}
	for _, metric := range []string{"etcd_server_has_leader", "apiserver_request_total", "hactl_lb_backend_usable", "hactl_watchdog_probes_total"} {
		s.measured(fmt.Sprintf(`count(count by (master) (%s{job="hactl"})) == %d`, metric, len(s.Masters)))
	}
	s.measured(`scheduler_pending_pods`)
	s.measured(`workqueue_depth{program="kube-controller-manager"}`)
}

// useTelemetry needs a master that is no node, whose logs go through tunnels. TestGuestbook has masters that are nodes.
func useTelemetry(s site) {
	t, end := s.t, s.observed()
	s.told("m1", "addon enable logging --yes") // it waits
	ns, word := s.namespace(), rand.Text()
	s.kubectl("-n", ns, "run", "talker", "--image="+images.BusyboxName, "--", "sh", "-c", "echo "+word+"; exec sleep 3600")
	if line := s.logged(`source:=container "` + word + `"`); line["k8s.namespace.name"] != ns || line["k8s.pod.name"] != "talker" || line["host.name"] == "" {
		t.Errorf("the pod's line is %v", line)
	}
	s.mastersAreObserved()
	s.logged(`source:=audit | unpack_json | objectRef.name:=talker objectRef.namespace:="` + ns + `"`)

	// A master's line outlasts the store's absence and a restart of its agent, and earlier ones are not repeated.
	say := func(then string) (query string) {
		word := rand.Text()
		s.sh(s.Masters[0], "echo "+word+" | systemd-cat; "+then)
		return `source:=journal "` + word + `"`
	}
	early := say("")
	s.logged(early)
	s.logged(say("")) // so the agent knows that the first has arrived
	count := s.logged(early + " | count() as n")["n"]
	s.kubectl("-n", builtin.LoggingNamespace, "delete", "pod", "-l", "k8s-app=store")
	s.logged(say("systemctl restart hactl-agent"))
	if now := s.logged(early + " | count() as n")["n"]; now != count {
		t.Errorf("an earlier line is there %s times, and was %s times", now, count)
	}

	s.measured(`container_cpu_usage_seconds_total{namespace="` + ns + `",pod="talker",container="talker"} > 0`)
	s.measured(`min(up) == 1`)
	if rules, err := s.forwarded(t.Context(), builtin.MonitoringNamespace, "prometheus", "/api/v1/rules"); !strings.Contains(string(rules), "HactlEtcdNoLeader") {
		t.Errorf("our alerts are not loaded: %v", err)
	}
	if page, err := s.forwarded(t.Context(), builtin.LoggingNamespace, "store", "/select/vmui/"); !strings.Contains(string(page), "<html") {
		t.Errorf("the store has no page: %v", err)
	}

	// Another pod reaches the collectors' port, which asks for a certificate, but neither store.
	for target, want := range map[string]string{
		"collector.hactl-logging 4318": "open", "store.hactl-logging 9428": "closed", "prometheus.hactl-monitoring 9090": "closed",
	} {
		script := "timeout 5 nc " + target + " -e true && echo open || echo closed"
		if got := s.kubectl("-n", ns, "exec", "talker", "--", "sh", "-c", script); got != want {
			t.Errorf("for a pod, %s is %s", target, got)
		}
	}
	end()
}
