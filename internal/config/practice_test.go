package config

import (
	"bytes"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func TestAPracticeCopyWatchesAndFencesNoNode(t *testing.T) {
	for _, fields := range []string{"", "nodeFailover: evict", "nodeFailover: fence, fenceHook: [/bin/power-off]"} {
		original := parsed(t, `{apiVersion: hactl/v1, kind: Cluster, name: prod, masters: [{name: m1, address: 10.0.0.11}], `+fields+`}`)
		text := must.Get(BriefWithVersion(original.ForPractice()))(t)
		if read, err := Parse("cluster.yaml", text); err != nil || read.Failover() != FailoverOff || len(read.FenceHook) > 0 {
			t.Errorf("the copy of a cluster with %q (%v):\n%s", fields, err, text)
		}
	}
}

func TestAPracticeCopyWhoseFileAsksForFencingFencesNoNode(t *testing.T) {
	c := parsed(t, `{apiVersion: hactl/v1, kind: Cluster, name: prod, masters: [{name: m1, address: 10.0.0.11}],
		frontDoor: {sans: [`+practiceName+`]}, nodeFailover: fence, fenceHook: [/bin/power-off]}`)
	if got := c.Failover(); got != FailoverOff {
		t.Errorf("its nodeFailover is %s", got)
	}
}

func TestAPracticeCopyKnowsNothingOutsideItsMasters(t *testing.T) {
	for _, version := range []string{V1, V1Alpha1} {
		original := parsed(t, `{apiVersion: `+version+`, kind: Cluster, name: prod, mastersAsNodes: tainted, supervisor: kubelet,
masters: [{name: m1, address: 10.0.0.11}], workers: [{name: outside, address: 10.9.9.1}],
frontDoor: {host: outside.example.com, vip: 10.9.9.2, vipHooks: {take: [/bin/outside]}, sans: [outside.example.org]},
apiServer: {extraArgs: {event-ttl: 2h, etcd-servers: "https://outside:2379", etcd-servers-overrides: "/events#https://outside:2379",
  egress-selector-config-file: /etc/outside.yaml, audit-webhook-config-file: /etc/outside.conf}},
singletons: [{name: kube-scheduler, extraArgs: {master: "https://outside:6443"}},
  {name: kube-controller-manager, extraArgs: {kubeconfig: /etc/outside.conf}}, {name: outside, command: [/bin/outside]}],
addons: {logging: {enabled: true, elasticsearch: {url: "https://outside"}}, monitoring: {enabled: true, alertmanagers: ["outside:9093"]}},
etcd: {backup: {to: ["s3://outside/prod", "dir:///mnt/outside"], s3: {endpoint: "https://outside"}}}}`)
		before, _ := Marshal(original)
		text := must.Get(BriefWithVersion(original.ForPractice()))(t)
		read := parsed(t, string(text))
		if s := string(text); strings.Contains(s, "outside") || strings.Contains(s, "10.9.9.") || !strings.Contains(s, "event-ttl") || read.MastersAreNodes() {
			t.Errorf("the copy's file:\n%s", s)
		}
		once, _ := Marshal(read)
		if twice, _ := Marshal(read.ForPractice()); !bytes.Equal(once, twice) { // hactl restore checks a copy's file in this way
			t.Errorf("a copy of the copy differs:\n%s", twice)
		}
		if after, _ := Marshal(original); !read.IsPractice() || original.IsPractice() || !bytes.Equal(before, after) {
			t.Errorf("the copy is not marked, or the original has changed:\n%s", after)
		}
	}
}
