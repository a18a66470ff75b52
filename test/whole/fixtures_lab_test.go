//go:build lab

package whole

import (
	"context"
	"errors"
	"os"
	"testing"

	"github.com/hactl/hactl/test/hostcluster"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/must"
)

func TestMain(m *testing.M) { hostcluster.Main(m) }

// Each fixture is followed by its tests, which get one cluster in this order. A test can run alone, and leaves
// the cluster fit for those below it.

// threeNodes has three masters that are nodes. Kubernetes gives none of them up, so only hactl reacts to a loss.
var threeNodes = declare(site.start, Options{Spares: 1, Config: `addons: {metrics: {enabled: false}, monitoring: {withoutGrafana: true}}
singletons: [{name: kube-scheduler}, {name: kube-controller-manager, extraArgs: {node-monitor-grace-period: 1h}}]
apiServer: {extraArgs: {shutdown-watch-termination-grace-period: 2s, request-timeout: 20s}} # the latter limits a stop
`})

func TestGuestbook(t *testing.T)                          { followGuestbook(threeNodes.share(t)) }
func TestPodsLeaveALostNode(t *testing.T)                 { loseNodes(threeNodes.share(t)) }
func TestAMasterThatIsANodeMovesAndIsCloned(t *testing.T) { moveAndClone(threeNodes.share(t)) }
func TestStaticPods(t *testing.T)                         { useStaticPods(threeNodes.take(t)) }

// tunnels has three masters that are not nodes, and so reach pods only through the two workers' tunnels.
var tunnels = declare(site.start, Options{Workers: 2, MastersAsNodes: "none"})

func TestWebhooksAndAggregatedAPIsOutliveMachines(t *testing.T) { loseTunnels(tunnels.share(t)) }
func TestAPodOutlivesAMaster(t *testing.T)                      { loseAMasterUnderAPod(tunnels.share(t)) }
func TestIdentities(t *testing.T)                               { tryIdentities(tunnels.take(t)) }

// dualStack has one master, which is no node, so that a power cut takes the whole control plane and no pod. The
// spare is a router, and a client outside the cluster.
var dualStack = declare(joinsProveTheNetwork, Options{
	Masters: 1, Workers: 2, Spares: 1, MastersAsNodes: "none", DualStack: true,
	Kubernetes: []string{"clusterDomain: example.test"}, Config: patchedAddons, Lab: hosts.Config{Packages: []string{"bird2"}},
})

func TestBuiltinAddons(t *testing.T)                        { useBuiltinAddons(dualStack.share(t)) }
func TestLogsAndMetricsOfPodsAndMastersArrive(t *testing.T) { useTelemetry(dualStack.share(t)) }
func TestApplications(t *testing.T)                         { reachApplications(dualStack.take(t)) }

// pair has a worker, and one master that is a node and runs every kind of unit.
var pair = declare(startWithPeek, Options{
	Masters: 1, Workers: 1, Spares: 1, Kubernetes: []string{"shutdownGracePeriod: 30s"},
	Config: `addons: {dns: {replicas: 1}}
apiServer: {egress: {mode: tunnel}, extraArgs: {etcd-compaction-interval: 10s, ` + quickStop + `}}
frontDoor: {vip: 10.245.1.100, vipHooks: {take: [/usr/local/bin/peek, hook]}}
singletons: [{name: kube-scheduler}, {name: kube-controller-manager}, {name: own, command: [/usr/local/bin/peek, own, /tmp/report]}]
`,
})

func TestUnitsAreApart(t *testing.T)           { lookIntoUnits(pair.share(t)) }
func TestVXLANComesOnlyFromNodes(t *testing.T) { closeThePodNetwork(pair.share(t)) }
func TestAShutdownWaitsForPods(t *testing.T)   { shutDown(pair.share(t)) }
func TestNodesOutliveAnExpiredCA(t *testing.T) { pair.share(t).underPods(theCAsExpire) }
func TestNodesOutliveTheirKeys(t *testing.T)   { pair.take(t).underPods(theKeysAreStolen) }

// quickStop has the flags for an only API server, whose clients have no other to move to.
const (
	quickStop = "shutdown-delay-duration: 0s, shutdown-watch-termination-grace-period: 1s"
	onlyAPI   = "apiServer: {extraArgs: {" + quickStop + "}}\n"
)

type fixture struct{ *hostcluster.Fixture[site] }

func declare(create func(site), o Options) fixture {
	return fixture{&hostcluster.Fixture[site]{
		Boot:   func(t *testing.T, _ string) site { return boot(t, o) },
		Create: func(s site, t *testing.T) { create(s.in(t)) },
		Await:  func(s site, t *testing.T) { s.in(t).await() },
	}}
}

func (f fixture) share(t *testing.T) site { return f.Share(t).in(t) }
func (f fixture) take(t *testing.T) site  { return f.Take(t).in(t) }

// prepared returns the hosts for a cluster of the test's own, which it has yet to start.
func prepared(t *testing.T, o Options) site {
	t.Helper()
	s := boot(t, o)
	t.Cleanup(func() { hostcluster.End(t, s) })
	return s
}

func boot(t *testing.T, o Options) site {
	t.Helper()
	dir := must.Get(os.MkdirTemp("", "hactl-shared-"))(t)
	o.Lab.Binds = append(o.Lab.Binds, hosts.Bind{Source: dir, Target: "/shared", Writable: true})
	c, err := Prepare(t.Context(), o)
	if err != nil {
		t.Fatal(errors.Join(err, os.Remove(dir)))
	}
	return site{c, t, dir}
}

// Down also removes the shared directory.
func (s site) Down(ctx context.Context) error {
	return errors.Join(s.Cluster.Down(ctx), os.RemoveAll(s.shared))
}
