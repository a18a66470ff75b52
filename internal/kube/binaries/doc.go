// Package binaries provides the programs that hactl runs, and those with which it is tested: the
// Kubernetes components, a kubelet, KWOK, stock etcd.
//
//	nested module (go.mod pins the version) ──go build──▶ <cache>/<set>/<version>-<key>/PROGRAM
//
// Each set of programs is built once from source, and cached outside the clone. The cache's key
// covers everything that determines the result (Go's release and target, the flags, go.mod,
// go.sum and the module's own source), so that other clones, branches and releases never get the
// wrong programs, and unchanged ones are never rebuilt. A folder in the cache is always complete:
// programs are built in a temporary folder, checked for their version, and then renamed. Only one
// build at a time runs for each cache.
//
// Two alternatives are used on request only: existing programs (HACTL_KUBE_BIN=DIR), whose
// versions are checked, and the official release (KUBE=release), whose checksums are verified.
//
// Get and Look are for `hactl kube`: they install a release's programs on a machine without a
// clone, and list what a folder contains. Bin is the directory from which a master runs them.
//
// The package needs little besides the standard library, so that `go run` of its command starts
// quickly in a fresh clone.
package binaries
