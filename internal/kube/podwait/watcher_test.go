package podwait

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/test/must"
)

// cluster answers with YAML.
type cluster struct{ node, pods string }

func (c *cluster) Do(_ context.Context, _, path string, _, out any) error {
	switch {
	case c.node == "down":
		return errors.New("down")
	case strings.Contains(path, "/nodes/"):
		return yaml.UnmarshalStrict([]byte("{metadata: {name: w1}, "+c.node+"}"), out)
	}
	return yaml.UnmarshalStrict([]byte("items: ["+c.pods+"]"), out)
}

func pod(name, container string) string {
	return fmt.Sprintf("{metadata: {name: %s, namespace: kube-system, uid: u, labels: {k8s-app: %[1]s}}, spec: {nodeName: w1}, "+
		"status: {containerStatuses: [{name: c, image: 'r.test/a:1', %s}]}},", name, container)
}

func waits(reason, message string) string {
	return fmt.Sprintf("state: {waiting: {reason: %s, message: %q}}", reason, message)
}

func unplaced(app, owner string) string {
	return fmt.Sprintf("{metadata: {labels: {k8s-app: %s}, ownerReferences: [{kind: %s}]}, "+
		"status: {conditions: [{type: PodScheduled, reason: Unschedulable, message: Insufficient cpu}]}},", app, owner)
}

func sandboxLine(pod, value string) string {
	return `E0101 10:00:00.1 7 kuberuntime_manager.go:1747] "CreatePodSandbox for pod failed" err=` + value + ` pod="kube-system/` + pod + "\"\n"
}

// watch looks for so long, and returns each warning after its time.
func watch(ctx context.Context, w *Watcher, c *cluster, d time.Duration) (said []string) {
	began := time.Now()
	w.Warn = func(p Problem) { said = append(said, fmt.Sprintf("%s %s; %s", time.Since(began), p.Text, p.Hint)) }
	for ; time.Since(began) < d; sleep.For(ctx, time.Second/4) {
		w.Look(ctx, c, true)
	}
	return said
}

func TestItSaysWhyAPodWaits(t *testing.T) {
	logs := t.TempDir()
	text := strings.Repeat("2026-01-01T10:00:00Z stdout F starting\n", 99) + "2026-01-01T10:00:01Z stderr F Loop detected\x1b[2J\n"
	must.Do(t, atomicfile.MkdirWrite(filepath.Join(logs, "kube-system_dns_u/c/2.log"), []byte(text), 0o600, 0o700))
	const noPause = `"rpc error: code = Unknown desc = failed to get sandbox image \"pause\": failed to pull image \"pause\": HEAD https://r.test/v2/pause: 403 Forbidden"`
	creating := waits("ContainerCreating", "")
	for name, c := range map[string]struct {
		cluster
		journal, says string
	}{
		"all is well":       {cluster{pods: pod("a", "state: {running: {}}, restartCount: 3, lastState: {terminated: {exitCode: 1}}") + pod("b", creating)}, sandboxLine("a", noPause), ""},
		"the API is down":   {cluster{node: "down"}, "", ""},
		"another's pod":     {cluster{pods: strings.Replace(pod("a", waits("ErrImagePull", "no")), "w1", "w2", 1)}, "", ""},
		"a failed pull":     {cluster{pods: pod("a", waits("ErrImagePull", "401 Unauthorized"))}, "", "2s the image r.test/a:1 cannot be pulled: 401 Unauthorized; let this machine reach"},
		"no sandbox image":  {cluster{pods: pod("a", creating) + pod("b", creating)}, sandboxLine("a", noPause) + sandboxLine("b", noPause), `2s no pod can start, because the sandbox image cannot be pulled: HEAD https://r.test/v2/pause: 403 Forbidden; `},
		"no sandbox":        {cluster{pods: pod("a", creating)}, sandboxLine("a", `"old"`) + sandboxLine("a", "<\n\trunc failed:\n\tno cgroup\n >"), "2s pod a gets no sandbox: runc failed: no cgroup; journalctl"},
		"a crash loop":      {cluster{pods: pod("dns", waits("CrashLoopBackOff", "")+", restartCount: 2, lastState: {terminated: {exitCode: 1}}")}, "", "2s pod dns keeps crashing, with exit code 1: Loop detected [2J; kubectl -n kube-system logs dns -c c"},
		"a crash, no log":   {cluster{pods: pod("a", "restartCount: 1, state: {terminated: {exitCode: 137, reason: OOMKilled}}")}, "", "2s pod a keeps crashing, with exit code 137: OOMKilled"},
		"a missing Secret":  {cluster{pods: pod("a", waits("CreateContainerConfigError", "no secret"))}, "", "2s pod a cannot start: CreateContainerConfigError: no secret"},
		"a full disk":       {cluster{node: "status: {conditions: [{type: MemoryPressure, status: 'False'}, {type: DiskPressure, status: 'True'}]}"}, "", "2s this node takes no new pods: it has DiskPressure; free some disk"},
		"unschedulable":     {cluster{pods: unplaced("dns", "ReplicaSet") + unplaced("dns", "ReplicaSet")}, "", "18s no node takes the pod of dns: Insufficient cpu"},
		"a daemon has none": {cluster{pods: unplaced("a", "DaemonSet") + pod("a", creating)}, "", "18s no node takes the pod of a"},
		"a spare replica":   {cluster{pods: unplaced("dns", "ReplicaSet") + pod("dns", creating)}, "", ""},
		"the node is new":   {cluster{"spec: {taints: [{key: node.kubernetes.io/not-ready}]}", unplaced("dns", "ReplicaSet")}, "", ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := &Watcher{Node: "w1", PodLogs: logs, Journal: func(context.Context) string { return c.journal }}
			said := watch(t.Context(), w, &c.cluster, time.Minute)
			if want := min(len(c.says), 1); len(said) != want || len(w.Current()) != want || want > 0 && !strings.HasPrefix(said[0], c.says) {
				t.Errorf("%s: %q, want %q", name, said, c.says)
			}
		})
	}
}

func TestARepeatedFailureIsToldOnceAndANewOneAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &Watcher{Node: "w1"}
		for _, step := range []struct {
			state         string
			told, current int
		}{
			{waits("ErrImagePull", "rpc error: code = Unknown desc = read udp 10.0.0.1:40001: timeout"), 1, 1},
			{waits("ImagePullBackOff", `Back-off pulling image "r.test/a:1": ErrImagePull: read udp 10.0.0.1:50002: timeout`), 0, 1},
			{waits("ErrImagePull", "401 Unauthorized"), 1, 1},
			{"state: {running: {}}", 0, 0},
		} {
			if said := watch(t.Context(), w, &cluster{pods: pod("a", step.state)}, 10*time.Second); len(said) != step.told || len(w.Current()) != step.current {
				t.Errorf("%s: %q, %q", step.state, said, w.Current())
			}
		}
	})
}

func FuzzSandboxError(f *testing.F) {
	for _, seed := range []string{"", `a "b" \`, `" pod="kube-system/b"`, "<\n\tx\n >", "\xff"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, why string) {
		p := &corev1.Pod{}
		p.Namespace, p.Name = "kube-system", "a"
		journal := why + "\n" + sandboxLine("a", strconv.Quote(why)) + sandboxLine("b", `"another"`)
		if got := (machineLogs{journal: func() string { return journal }}).sandboxError(p); got != why {
			t.Errorf("%q became %q", why, got)
		}
	})
}
