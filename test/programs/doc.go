// Package programs provides the binaries that tests and packages need besides hactl: Kubernetes, stock
// etcd, KWOK, an S3 server, and hactl's earlier releases. tools/kubebin is its command.
//
//	nested module (go.mod pins the version) ──go build──▶ <cache>/<set>/<version>-<key>/PROGRAM
//
// Each set is built once from source, and cached outside the clone. The cache's key covers everything
// that determines the result (Go's release and target, the flags, go.mod, go.sum and the module's own
// source), so that other clones, branches and releases never get the wrong binaries, and unchanged ones
// are never rebuilt. A directory in the cache is always complete: binaries are built in a temporary
// one, checked for their version, and then renamed. Only one build at a time runs for each cache.
//
// There are two alternatives: existing binaries (HACTL_KUBE_BIN=DIR), whose versions are checked, and
// Kubernetes' official release, whose checksums are verified. Store.Find says which is used.
//
// The package needs little besides the standard library, so that `go run` of its command starts
// quickly in a fresh clone.
package programs
