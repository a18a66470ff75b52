// Package image brings container images to machines without Internet access.
//
//	cluster.yaml ──List──▶ names ──Bundle──▶ one OCI archive ──Import──▶ containerd, pinned
//	                         └──Mirrored──▶ where images.mirror must have them
//
// Images always keep their names, so manifests are the same with and without a mirror, and
// imported images match them.
//
// Bundle verifies every blob against its digest, and its file appears whole or not at all. Import reads
// an archive to its end before it changes anything, and then asks the runtime what a kubelet would
// see. It needs no cluster, only containerd and its client ctr.
package image
