package acceptance

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/units/process"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// startKWOK simulates the run's nodes until the test ends. The cluster may also have real ones.
func (r *run) startKWOK(t *testing.T) {
	t.Helper()
	simulate(t, r.cfg.KWOK, r.cfg.KWOKStages, r.kubeconfig, "--manage-nodes-with-label-selector=acceptance="+r.id)
}

// StartKWOK starts kwok, and stops it at the end of the test. It simulates every node of the
// cluster: it makes the node ready, renews its lease, and runs its pods. Nodes are ordinary Node
// objects, which anybody can create. If the test fails, kwok's log is printed.
func StartKWOK(tb testing.TB, kwok, stages, kubeconfig string) {
	tb.Helper()
	simulate(tb, kwok, stages, kubeconfig, "--manage-all-nodes=true")
}

// simulate is StartKWOK for the nodes that a flag of kwok selects.
func simulate(tb testing.TB, kwok, stages, kubeconfig, nodes string) {
	tb.Helper()
	dir := tb.TempDir()
	config, err := exec.Command(stages).Output()
	if err != nil {
		tb.Fatalf("stages of kwok: %v", err)
	}
	stageFile := filepath.Join(dir, "stages.yaml")
	must.Do(tb, os.WriteFile(stageFile, config, 0o644))
	log := must.Get(os.Create(filepath.Join(dir, "kwok.log")))(tb)
	p, err := process.Start(process.Config{
		Path: kwok,
		Args: []string{
			"--kubeconfig=" + kubeconfig, "--config=" + stageFile,
			nodes, "--node-lease-duration-seconds=40",
		},
		// Otherwise it would also read the user's ~/.kwok/kwok.yaml.
		Env:    append(os.Environ(), "HOME="+dir),
		Stdout: log, Stderr: log,
	})
	if err != nil {
		tb.Fatalf("start kwok: %v", err)
	}
	tb.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		p.Stop(ctx, 10*time.Second)
		log.Close()
		if tb.Failed() {
			data, err := os.ReadFile(log.Name())
			tb.Logf("kwok's log (%v):\n%s", err, data[max(0, len(data)-4000):])
		}
	})
	testwait.For(tb, "kwok to run", 10*time.Second, func() error {
		select {
		case <-p.Done():
			return fmt.Errorf("kwok ended: %v", p.Exit())
		default:
			return p.Signal(syscall.Signal(0))
		}
	})
}

// The nodes of a run, in three zones: two have spinning disks, and one has an SSD.
var nodeLabels = []struct{ suffix, disk, zone string }{
	{"node1", "hdd", "a"},
	{"node2", "hdd", "b"},
	{"node3", "ssd", "c"},
}

func (r *run) node(suffix string) string { return r.id + "-" + suffix }

// nodes creates the run's nodes, and waits until they are ready.
func (r *run) nodes(t *testing.T) {
	t.Helper()
	t.Cleanup(func() {
		// Delete the nodes last: pods end at once as long as their nodes exist.
		r.do(t, "wait", "--for=delete", "namespaces", "-l", "acceptance="+r.id, patience)
		r.do(t, "delete", "nodes", "-l", "acceptance="+r.id, patience)
	})
	for _, n := range nodeLabels {
		r.apply(t, fmt.Sprintf(`
apiVersion: v1
kind: Node
metadata:
  name: %[1]s
  labels: {acceptance: %[2]s, kubernetes.io/hostname: %[1]s, disk: %[3]s, zone: %[4]s}
status:
  allocatable: {cpu: "8", memory: 16Gi, pods: "110"}
  capacity: {cpu: "8", memory: 16Gi, pods: "110"}
`, r.node(n.suffix), r.id, n.disk, n.zone), "create", "-f", "-")
	}
	r.do(t, "wait", "--for=condition=Ready", "nodes", "-l", "acceptance="+r.id, patience)
}
