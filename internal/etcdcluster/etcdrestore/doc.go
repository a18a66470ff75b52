// Package etcdrestore begins a new generation of the cluster's data on one machine, offline.
//
//	a snapshot ──▶ StripHash ─────────┐
//	                                  ├──▶ Prepare ──▶ Begin ──▶ PutBack undoes it
//	a survivor's log ──▶ StartReplay ─┘       └──▶ StartCopy, for a test restore
//
// Prepare checks every page of the database, and applies later Changes to it. It does not touch the old
// data, so the member may run meanwhile. Begin moves the old data aside and deletes nothing. If it is
// interrupted, the member does not start, and everything can be repeated. The new cluster has a new ID
// and higher revisions.
//
// The steps around it (units, keys, the other masters) are in ops/restore and ops/recovery.
package etcdrestore
