// Package acceptance checks that a control plane does what a course on Kubernetes teaches. It uses
// the real kubectl through the control-plane endpoint, with nodes that KWOK simulates. test/acceptance/README.md
// describes the requirements, and the tests here have the same names.
//
// Everything that a run creates has the run's own name and is deleted at the end, so it can be
// repeated on the same cluster.
package acceptance

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// Config says what to test, and with which programs.
type Config struct {
	Kubectl    string // path of kubectl
	Kubeconfig string // an administrator's; its server is the control-plane endpoint. It is not changed
	KWOK       string // path of kwok
	KWOKStages string // path of kwok-stages, whose output is kwok's configuration
	// EtcdGet returns the raw value of a key in etcd, such as /registry/secrets/NAMESPACE/NAME,
	// without asking an API server; nil if there is no such key.
	EtcdGet func(ctx context.Context, key string) ([]byte, error)
}

// Run executes all steps. Each is a subtest with its own namespaces, so that steps can run in
// parallel, and a failed one does not prevent the others.
func Run(t *testing.T, cfg Config) {
	r := newRun(t, cfg)
	r.startKWOK(t)
	r.nodes(t)
	var all sync.WaitGroup // t.Parallel would be subject to -parallel, which is 1 in the lab
	for _, step := range []struct {
		name string
		do   func(*run, *testing.T)
	}{
		{"contexts and namespaces", (*run).contexts},
		{"replication controller", (*run).replicationController},
		{"labels and node selectors", (*run).placement},
		{"resource quota", (*run).quota},
		{"limit range", (*run).limitRange},
		{"service account, bound token and RBAC", (*run).serviceAccount},
		{"secrets are encrypted in etcd", (*run).secrets},
		{"rolling update and rollback", (*run).rollout},
		{"a deleted namespace is emptied", (*run).deleteNamespace},
	} {
		all.Go(func() { t.Run(step.name, func(t *testing.T) { step.do(r, t) }) })
	}
	all.Wait()
}

// run is one execution of all steps.
type run struct {
	cfg Config
	kubectl
	id string // part of the name of everything that it creates
}

func newRun(t *testing.T, cfg Config) *run {
	t.Helper()
	for what, path := range map[string]string{"Kubectl": cfg.Kubectl, "Kubeconfig": cfg.Kubeconfig, "KWOK": cfg.KWOK, "KWOKStages": cfg.KWOKStages} {
		if _, err := os.Stat(path); err != nil {
			t.Fatalf("Config.%s: %v", what, err)
		}
	}
	return &run{
		cfg:     cfg,
		id:      "acc-" + strings.ToLower(rand.Text()[:6]),
		kubectl: kubectl{program: cfg.Kubectl, kubeconfig: cfg.Kubeconfig, cache: filepath.Join(t.TempDir(), "cache")}.copied(t),
	}
}

// namespace creates the namespace for a step, and waits until it accepts pods. It is deleted with
// all its content after the step; the end of the run waits for that.
func (r *run) namespace(t *testing.T, step string) string {
	t.Helper()
	ns := r.id + "-" + step
	r.apply(t, "{apiVersion: v1, kind: Namespace, metadata: {name: "+ns+", labels: {acceptance: "+r.id+"}}}", "create", "-f", "-")
	t.Cleanup(func() {
		r.do(t, "delete", "namespace", ns, "--ignore-not-found", "--wait=false")
	})
	// The controller manager creates the service account. Pods are rejected before that.
	r.do(t, "wait", "--for=create", "serviceaccount/default", "-n", ns, patience)
	return ns
}

// names returns the names in a query's output, one per line, without their kind.
func names(out string) []string {
	var list []string
	for f := range strings.FieldsSeq(out) {
		list = append(list, f[strings.Index(f, "/")+1:])
	}
	return list
}

// jsonpath returns the argument that prints one field.
func jsonpath(path string) string { return fmt.Sprintf("-o=jsonpath={%s}", path) }
