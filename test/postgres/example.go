// Package postgres runs examples/postgres in the lab, with a client that commits numbered rows.
package postgres

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/hactl/hactl/test/programs"
)

// Port is where each node leads to the primary, once Door is applied.
const Port = 30432

// Door is the manifest of a Service for clients outside the cluster.
var Door = fmt.Sprintf(`apiVersion: v1
kind: Service
metadata: {name: door, namespace: db}
spec: {type: NodePort, selector: {cnpg.io/cluster: db, cnpg.io/instanceRole: primary}, ports: [{port: 5432, nodePort: %d}]}
`, Port)

// Arguments for kubectl.
var (
	// Password prints the client's password.
	Password = []string{"-n", "db", "get", "secret", "db-app", "-o", "go-template={{.data.password|base64decode}}"}
	// PrimaryNode prints the name of the primary's node.
	PrimaryNode = []string{"-n", "db", "get", "pods", "-l", "cnpg.io/instanceRole=primary", "-o", "jsonpath={.items[*].spec.nodeName}"}
	// OperatorLeader prints the name of the active operator's pod, an underscore, and an ID.
	OperatorLeader = []string{"-n", "cnpg-system", "get", "leases", "-o", "jsonpath={.items[0].spec.holderIdentity}"}
	// State prints Healthy while all instances work.
	State = []string{"-n", "db", "get", "clusters.postgresql.cnpg.io", "db", "-o", "jsonpath={.status.readyInstances} ready: {.status.phase}"}
)

// Healthy is what State should print.
const Healthy = "3 ready: Cluster in healthy state"

// Files returns the files of the example by their names, and the manifest that its user downloads.
func Files(ctx context.Context) (map[string]string, error) {
	root, errRoot := programs.FindRoot(".")
	source, version, errSource := programs.CNPGSource(ctx)
	if err := errors.Join(errRoot, errSource); err != nil {
		return nil, err
	}
	files := map[string]string{}
	for _, path := range []string{
		filepath.Join(root, "examples", "postgres", "kustomization.yaml"), filepath.Join(root, "examples", "postgres", "database.yaml"),
		filepath.Join(source, "releases", "cnpg-"+strings.TrimPrefix(version, "v")+".yaml"),
	} {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		files[filepath.Base(path)] = string(text)
	}
	return files, nil
}

// WithShortLease returns database.yaml with the two lines that it offers as comments.
func WithShortLease(database string) string {
	return strings.NewReplacer("# liveness:", "liveness:", "# primaryLease:", "primaryLease:").Replace(database)
}

// WithDefaultTimers returns database.yaml without the lines that shorten the operator's timers.
func WithDefaultTimers(database string) string {
	rest, _, _ := strings.Cut(database, "    # The remaining lines only shorten timers.")
	return rest
}
