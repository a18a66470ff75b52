// Package containerd adds what a node needs to containerd's configuration, and takes it out again.
//
//	config.toml ──merge──▶ config.toml: CRI on, CNI plugins, cgroup driver, sandbox image, registry hosts
//	     └──▶ a copy beside it            certs.d/_default/hosts.toml: the registry mirror
//
// It edits the file in place, because administrators and tools expect their changes there to apply, and
// because containerd 1.x replaces a plugin's whole section with an imported one.
//
// Guarantees:
//
//   - A file that needs no change is not written. Otherwise all other settings stay, and a copy has the
//     original with its comments.
//   - Undo puts the original back only if nobody has edited the file since.
//
// It does not restart containerd.
package containerd
