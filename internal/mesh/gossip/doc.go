// Package gossip tells each master which other masters seem alive, and what each says about
// itself: its addresses, its version, whether its API server is ready.
//
//	m1 ◀──── encrypted UDP and TCP, port 7946 ────▶ m2, m3 …
//	 │
//	 └─▶ Peers(): the latest list, and a channel that is closed when it changes
//
// This is a hint, never a source of truth: messages may be late, lost or old, and a machine
// that was frozen still believes what it knew before. Nothing may remove a member, move a lease
// or eject a balancer's backend because of gossip. etcd's membership says who is a member, the
// lease says who acts, and probes say where traffic goes.
//
// Guarantees:
//
//   - Only nodes with the cluster's gossip key take part. Every message is encrypted and
//     authenticated (AES-GCM), with the cluster's name as its label.
//   - A configured peer that is not seen is tried again until it answers. (The library,
//     memberlist, never rejoins after a partition on its own.)
//   - A machine that comes back with its old name and a new address is accepted once the old
//     address has been dead for ReclaimAfter. Two live machines with the same name are a
//     conflict, which is logged once and shown in Peers.
//   - With 3 masters, a dead peer is reported as dead after about 3 s, and as suspect earlier.
package gossip
