// Package binaries installs Kubernetes' binaries on a machine, and chooses which version it runs.
//
//	mirror, archive or directory ──Get──▶ BINDIR/VERSION/NAME ◀──Use, Pin── BINDIR/NAME (a link)
//
// Get downloads or copies the binaries into a temporary directory, verifies their checksums, runs each
// to check its version, and only then renames them. Look lists what a directory contains. Bin is the
// directory from which a master runs them, and Kubelets is the same for a node.
//
// The package builds nothing: test/programs builds Kubernetes from source, for tests and packages.
package binaries
