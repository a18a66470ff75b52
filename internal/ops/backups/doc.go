// Package backups is what the hactl backup commands do.
//
// A Finder lists and opens backups, also as of a moment, and Verify checks one; both work without a cluster. A Client
// needs this master's cluster: it saves, prunes and copies backups, streams the changes between them, and hands
// out the recovery key.
//
// The archive format and the destinations are in package backup; restoring is in ops/restore.
package backups
