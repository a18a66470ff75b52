//go:build lab

package masters

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/ops/retire"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/ops/worker"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// Three machines become a cluster by the same command, run on all at the same time. Running it
// again changes nothing.
func TestThreeAtOnce(t *testing.T) {
	m := nodes.Share(t) // it is created in that way
	m.frontDoors(t, three...)

	before := m.pids(t, "m2")
	o := m.must(t, "m2", "bootstrap")
	if after := m.pids(t, "m2"); after != before {
		t.Errorf("run again it restarted something:\n%s\nbefore:\n%s\n%v", after, before, o)
	}
	if !strings.Contains(o.stderr, "8 unit files are as they should be") {
		t.Errorf("run again it wrote something: %v", o)
	}

	// kube-apiserver itself is asked before it gets new settings.
	const wrong = "/etc/hactl/cluster.yaml.d/wrong.yaml"
	m.write(t, "m2", wrong, "apiServer: {extraArgs: {no-such-flag: x}}\n", 0o644)
	m.refused(t, "m2", 4, "unknown flag: --no-such-flag", "bootstrap")
	m.shell(t, "m2", "rm "+wrong)
	if pid := m.mainPID(t, "m2", "kube-apiserver"); !strings.Contains(before, fmt.Sprintf("MainPID=%d\n", pid)) {
		t.Errorf("it was restarted as process %d; before:\n%s", pid, before)
	}
	m.healthy(t, three...)
}

// A master leaves, and is killed in each step of its node and around its member's removal; after that its units start
// again. Then it is erased, killed at each entry of its journal, and joins again. The others do not notice.
func TestKilledWhileLeaving(t *testing.T) {
	m := nodes.Share(t)
	others := []string{"m1", "m2"}
	// The master that leaves has every role that there is to hand over.
	m.giveAll(t, "m3")
	w := m.writer(t, others...)

	kills := append(entries([]string{worker.StepStop, worker.StepRemove, worker.StepMachine, worker.StepBalancer}), "leader:done", "stop-etcd:begun")
	began := time.Now()
	for _, at := range kills {
		m.killAt(t, "m3", at, "leave")
		w.progress(t, "after leave was killed at "+at)
		if at == retire.StepStopEtcd+":"+steps.Begun {
			// Its units are still enabled: when they start again, they must find out that it is no
			// member any more. (A boot would do the same, but would never complete.)
			m.shell(t, "m3", "systemctl stop hactl-etcd; systemctl start --no-block hactl.target hactl-etcd hactl-agent kube-apiserver podmaster@kube-scheduler podmaster@kube-controller-manager")
			testwait.For(t, "the removed member to say why it stays out", patience, func() error {
				return m.says(t, "m3", "hactl-etcd", "removed")
			})
			m.refused(t, "m3", 3, "hactl leave finishes it", "bootstrap")
		}
		m.oneOfEach(t)
	}
	m.must(t, "m3", "leave")
	t.Logf("measure: leave, killed %d times: %.1fs", len(kills), time.Since(began).Seconds())
	if v := m.voters(t, "m1"); !slices.Equal(v, others) {
		t.Errorf("voters %v, want %v", v, others)
	}
	if o := m.admin(t, "m1", "get", "node", "m3"); !strings.Contains(o.stderr, "NotFound") {
		t.Errorf("its node is still there: %v", o)
	}
	m.idle(t, "m3")
	m.configureOn(t, others, others...)
	m.controlPlaneHealthy(t, others...)

	for _, at := range entries(retire.ResetSteps()) {
		m.killAt(t, "m3", at, "reset", "--yes")
		m.refused(t, "m3", 3, "hactl reset finishes it", "join", "--timeout", "5s")
	}
	m.must(t, "m3", "reset", "--yes")
	m.wiped(t, "m3")
	m.healthy(t, others...)

	m.configure(t, three...)
	m.bootstrapJoin(t, "m3")
	m.stand(t, three)
	w.lost(t)
	m.addonsReady(t)
}

// A master loses its disk, and comes back under its old name, as a member and as a node.
func TestANewDisk(t *testing.T) {
	m := nodes.Share(t)
	w := m.writer(t, "m1")
	m.wipe(t, "m3")
	m.bootstrapJoin(t, "m3")
	m.healthy(t, three...)
	w.lost(t)
	m.addonsReady(t)
}

// A master is rebooted, then one loses its power, then all at once. Nothing that was acknowledged is lost.
func TestPower(t *testing.T) {
	m := nodes.Share(t)
	w := m.writer(t, three...)

	must.Do(t, m.Host(2).Reboot(t.Context()))
	m.healthy(t, three...)
	m.schedulerLosesPower(t)
	w.progress(t, "with one master off")

	// The others follow; all return in random order, and one stays off for a while.
	m.powerOff(t, three...)
	order := slices.Clone(three)
	seed := uint64(time.Now().UnixNano())
	t.Logf("seed %d", seed)
	rand.New(rand.NewPCG(seed, 0)).Shuffle(3, func(i, j int) { order[i], order[j] = order[j], order[i] })
	began := time.Now()
	m.powerOn(t, order[:2]...)
	w.progress(t, "with two of three masters back: "+strings.Join(order[:2], ", "))
	t.Logf("measure: from power to the first writes: %.1fs", time.Since(began).Seconds())
	m.oneOfEach(t)
	m.powerOn(t, order[2])
	m.healthy(t, three...)
	t.Logf("measure: all back and healthy: %.1fs", time.Since(began).Seconds())
	m.frontDoors(t, three...)
	w.lost(t)
	m.addonsReady(t)
}

// A master that is only cut off is recovered, and the cut heals. Each front door stays in its cluster.
// After the command that status prints, all API servers serve the one that was kept.
func TestTwoClustersDoNotMix(t *testing.T) {
	m := nodes.Share(t)
	must.Do(t, m.Partition(t.Context(), three[:1], three[1:]))
	m.holds(t, "m1", "m2,m3")
	m.must(t, "m1", "recover", "--yes", "--lost", "m2,m3")
	m.create(t, "m1", "discarded")
	must.Do(t, m.Heal(t.Context()))
	m.awaitReason(t, "m2", "status to say "+status.CodeEtcdTwoClusters, "hactl recover --keep m2",
		func(r status.Reason) bool { return r.Code == status.CodeEtcdTwoClusters })
	for host, foreign := range map[string]int{"m1": 2, "m2": 1} {
		testwait.For(t, "the balancer of "+host+" to see the other cluster", patience, func() error {
			if o := m.run(t.Context(), host, "lb", "status"); strings.Count(o.stdout, "foreign") != foreign {
				return errors.New(o.String())
			}
			return nil
		})
	}
	var want []string
	for i := range 6 {
		want = append(want, fmt.Sprint("kept-", i))
		m.create(t, "m2", want[i])
	}
	m.must(t, "m1", "recover", "--keep", "m2", "--yes")
	m.create(t, "m2", "later")
	m.controlPlaneHealthy(t, three...)
	m.allServe(t, append(want, "later"), "discarded")
	m.nodesHearOfChanges(t)
}

// nodesHearOfChanges replaces the pods of kube-proxy. Only a kubelet whose watch works ends the old pod, and starts the new one.
func (m *masters) nodesHearOfChanges(t *testing.T) {
	t.Helper()
	m.kubectlOn(t, "m1", "-n", "kube-system", "rollout", "restart", "daemonset/kube-proxy")
	m.kubectlOn(t, "m1", "-n", "kube-system", "rollout", "status", "daemonset/kube-proxy", "--timeout", patience.String())
	m.addonsReady(t)
}
