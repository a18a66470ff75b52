// Package containerd adds what a node needs to containerd's configuration, and takes it out again.
//
//	config.toml ──merge──▶ config.toml: CRI on, CNI plugins, cgroup driver, sandbox image, registry hosts, logins
//	     └──▶ a copy beside it            certs.d/REGISTRY/hosts.toml: mirrors and their CAs
//	                                      a drop-in for its unit: the HTTP proxy
//
// It edits the file in place, because administrators and tools expect their changes there to apply, and
// because containerd 1.x replaces a plugin's whole section with an imported one.
//
// Guarantees:
//
//   - A file that needs no change is not written. Otherwise all other settings stay, and a copy has the
//     original with its comments.
//   - Undo puts the original back only if nobody has edited the file since.
//   - Only root can read a file with a password, and none outlasts its setting.
//
// It does not restart containerd.
package containerd
