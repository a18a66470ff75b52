// Package backups decides when this master makes a backup, verifies one with a test restore, or copies
// one from another master, and it keeps the continuous backup running. The masters coordinate through the
// ledger in etcd. The work itself is done by hactl commands, each in its own sandbox.
package backups
