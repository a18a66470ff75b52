// Package backup stores everything that makes up a cluster in one file, and manages the destinations
// where such files are kept.
//
//	snapshot, secrets, configuration ──tar──▶ zstd ──▶ age ──▶ directories, S3, a pipe
//	                                                     └──▶ NewReader: manifest, files, snapshot
//
// Guarantees:
//
//   - A backup is always encrypted: no disk or server ever gets readable data. Standard age, zstd
//     and tar open it without hactl.
//   - A backup is complete or rejected. Truncated and modified backups, wrong keys and newer
//     formats are distinguished, and a Reader only confirms a backup after its last byte.
//   - In a destination, a backup only appears under its name once it is complete.
//   - Memory does not grow with the size.
//   - Prune never removes the newest complete backup, one that was test-restored, or another
//     cluster's.
//   - A disk shared with etcd is never filled.
//
// This package does not take snapshots of etcd, read a master's files, or restore anything.
package backup
