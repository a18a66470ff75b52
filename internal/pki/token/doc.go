// Package token keeps a running cluster's valid token in etcd, so that one command on any master
// changes it on all of them.
//
//	hactl token rotate ──seal──▶ etcd /hactl/v1/token ──watch, open──▶ every agent: its token file
//
// Guarantees:
//
//   - etcd, and every snapshot of it, only contains the token in encrypted form (AES-256-GCM,
//     with a key derived from the gossip key, which is only on the masters' disks).
//   - The key in etcd decides: any other token is invalid, even if a master that was off still
//     has it in its file. If the key does not exist, the token was never rotated, and the file is
//     valid.
//
// This package writes no files, and does not use the rendezvous.
package token
