// Package rotate replaces a key or CA that all masters share: the key of the Secrets in etcd, the key
// of service account tokens, or a CA.
//
//	every master available? ──▶ show the plan, ask ──▶ trust ──▶ issue ──▶ renew ──▶ alone
//
// Package pki/rotation moves the masters through the stages, and knows nothing of the keys. This
// package has what differs between them, a file for each: how the new key is made, what has to be
// renewed before the old one goes, and what users have to do. rotate.go has what they share.
// all.go does all rotations, and that of the gossip key and the backups' key, after a master was lost.
//
// On each master, agent/keys installs a stage's files, and tells converge.Processes which processes read them.
//
// Every function can be interrupted, and called again on any master to continue.
package rotate
