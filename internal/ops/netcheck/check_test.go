package netcheck

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/base/exitcode"
)

var (
	here   = server{netip.MustParseAddr("10.244.1.2"), "w1"}
	there  = server{netip.MustParseAddr("10.244.2.2"), "w2"}
	third  = server{netip.MustParseAddr("10.244.3.2"), "w3"}
	there6 = netip.MustParseAddr("fd00:2::2")
)

// network loses the probes whose description contains one of its entries.
type network []string

func (n network) try(format string, args ...any) error {
	probe := fmt.Sprintf(format, args...)
	for _, lost := range n {
		if strings.Contains(probe, lost) {
			return errors.New("lost: " + probe)
		}
	}
	return nil
}

func (n network) lookup(_ context.Context, protocol string, to netip.Addr, service string) ([]netip.Addr, error) {
	where := "service"
	if to.IsValid() {
		where = to.String()
	}
	if err := n.try("%s %s", protocol, where); err != nil {
		return nil, err
	}
	if n.try("name %s", service) != nil {
		return nil, errNoName
	}
	if service == podsService {
		return []netip.Addr{here.address, there6}, nil
	}
	return []netip.Addr{netip.MustParseAddr("10.96.0.1")}, nil
}

func (n network) connect(_ context.Context, to netip.AddrPort) error { return n.try("connect %s", to) }
func (n network) stalls(context.Context, netip.Addr) bool            { return n.try("large") != nil }

// misjudged returns the cases in which the check errs when its view is changed, and whether a broken network passed.
func misjudged(ctx context.Context, mutate func(*view)) (faults []string, brokenPasses bool) {
	two := []server{here, there}
	for name, c := range map[string]struct {
		view
		passes, traffic bool
		says            string
	}{
		"healthy":           {view{servers: two, pod: network{}}, true, false, "a pod on w2"},
		"first node":        {view{servers: two[:1], pod: network{}}, true, false, "between nodes was not checked"},
		"one peer died":     {view{servers: []server{there, third}, pod: network{"10.244.2.2"}}, true, false, "a pod on w3"},
		"a cluster's own":   {view{servers: two, pod: network{"name " + podsService}}, true, false, "a pod on w2"},
		"nowhere to run":    {view{taint: "gpu:NoSchedule"}, true, false, "not checked"},
		"DNS starts there":  {view{taint: "gpu:NoSchedule", starting: 1, pod: network{}}, false, false, "no DNS pod is ready"},
		"no pod":            {view{servers: two, unready: map[string]string{podName: "ErrImagePull"}}, false, false, "ErrImagePull"},
		"no kube-proxy":     {view{servers: two, pod: network{}, unready: map[string]string{"kube-proxy": "CrashLoopBackOff"}}, false, false, "kube-proxy is not ready"},
		"VXLAN blocked":     {view{servers: two, pod: network{"10.244.2.2"}}, false, true, "UDP port 8472"},
		"checksums":         {view{servers: two, pod: network{"tcp 10.244.2.2"}}, false, true, "only answers over UDP"},
		"MTU":               {view{servers: two, pod: network{"large"}}, false, true, "MTU"},
		"no forwarding":     {view{servers: two[:1], pod: network{"10.244.1.2"}}, false, true, "cni0"},
		"no Service by UDP": {view{servers: two, pod: network{"udp service"}}, false, true, "bridge-nf-call-iptables"},
		"no Service by TCP": {view{servers: two, pod: network{"tcp service"}}, false, true, "kube-proxy"},
		"another domain":    {view{servers: two, pod: network{"name " + apiService}}, false, true, "clusterDomain"},
		"API closed":        {view{servers: two, pod: network{"connect"}}, false, true, "10.96.0.1:443"},
		"no IPv6":           {view{servers: two, pod: network{"fd00"}}, false, true, "other address family"},
	} {
		c.node = here.node
		mutate(&c.view)
		said, f := check(ctx, c.view)
		if f != nil {
			said = f.what + "; " + f.hint
		}
		if (f == nil) != c.passes || f != nil && f.traffic != c.traffic || !strings.Contains(said, c.says) {
			faults = append(faults, fmt.Sprintf("%s: %q, %+v; want %q", name, said, f, c.says))
		}
		brokenPasses = brokenPasses || f == nil && !c.passes
	}
	return faults, brokenPasses
}

func TestCheckNamesTheCause(t *testing.T) {
	faults, _ := misjudged(t.Context(), func(*view) {})
	for _, fault := range faults {
		t.Error(fault)
	}
}

func TestCheckMutants(t *testing.T) {
	untried := func(probe string) func(*view) {
		return func(v *view) {
			if lost, runs := v.pod.(network); runs {
				v.pod = slices.DeleteFunc(lost, func(entry string) bool { return strings.Contains(entry, probe) })
			}
		}
	}
	for name, mutate := range map[string]func(*view){
		"UDP is enough":                 untried("tcp"),
		"TCP is enough":                 untried("udp"),
		"small packets are enough":      untried("large"),
		"a pod is as good as a Service": untried("service"),
		"any answer is the name's":      untried("name"),
		"resolving is reaching":         untried("connect"),
		"one family is enough":          untried("fd00"),
		"the node's own pod is a peer":  func(v *view) { v.node = "elsewhere" },
		"what is installed is ready":    func(v *view) { v.unready = nil },
		"any taint excuses a node":      func(v *view) { v.starting = 0 },
	} {
		if _, brokenPasses := misjudged(t.Context(), mutate); !brokenPasses {
			t.Errorf("not caught: %s", name)
		}
	}
}

func TestItWaitsForImagesButNotForeverForTraffic(t *testing.T) {
	good := view{node: here.node, servers: []server{there}, pod: network{}}
	blocked, pulling, open := good, good, good
	open.unready = map[string]string{policies: "starting"}
	blocked.pod, pulling.pod = network{"udp", "tcp"}, nil
	for name, c := range map[string]struct {
		before, after view // five minutes
		took          time.Duration
		says          string
	}{
		"a slow pull":        {pulling, good, 5 * time.Minute, "a pod on w2"},
		"then blocked":       {pulling, blocked, 5*time.Minute + patience, "8472"},
		"blocked":            {blocked, good, patience, "8472"},
		"no policies":        {open, good, patience, "warning: the pod network works, but this node does not enforce"},
		"policies, but late": {pulling, open, 5*time.Minute + patience, "warning: "},
		"never pulled":       {pulling, pulling, 10 * time.Minute, "does not run yet"},
		"DNS was never put":  {view{noService: true}, good, appearWithin, "no DNS Service"},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
			defer cancel()
			began, told := time.Now(), 0
			said, err := await(ctx, func(string) { told++ }, func(context.Context) (view, error) {
				if time.Since(began) < 5*time.Minute {
					return c.before, nil
				}
				return c.after, nil
			})
			if e, ok := errors.AsType[*exitcode.Error](err); ok {
				said = e.Error()
			}
			if !strings.Contains(said, c.says) || time.Since(began) != c.took || told < 1 || told > 2 {
				t.Errorf("%s: %q, %v after %s and %d lines", name, said, err, time.Since(began), told)
			}
		})
	}
}

func TestOnlyLastingTaintsExcuseANode(t *testing.T) {
	for key, want := range map[string]bool{
		"gpu": true, corev1.TaintNodeUnschedulable: true, corev1.TaintNodeNotReady: false, "node-role.kubernetes.io/control-plane": false,
	} {
		if got := repelling([]corev1.Taint{{Key: key, Effect: corev1.TaintEffectNoSchedule}}); (got != "") != want {
			t.Errorf("%s: %q", key, got)
		}
	}
}
