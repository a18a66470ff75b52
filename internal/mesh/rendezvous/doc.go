// Package rendezvous lets machines that have a cluster's token find each other: those that run
// hactl bootstrap or join, and the agents of a running cluster.
//
//	hactl bootstrap m3 ──card, config hash──▶ ◀──card── hactl agent m1
//	                   ──ask: config, secrets─▶ ◀─sealed answer──
//	      encrypted UDP and TCP, port 7947, with a key derived from the token
//
// Each machine sends all others a description of itself (its Card), and answers two requests: for its
// configuration, and for the cluster's secrets. The callers decide what follows from that.
//
// Guarantees:
//
//   - A machine without the token, with another one, or of another cluster learns nothing and is
//     ignored: every message is encrypted and authenticated (AES-GCM), with the cluster's name as
//     its label.
//   - A machine only gets the secrets if the sender's own configuration has its name and address,
//     and if both configurations are the same. They go to that address, over TCP, encrypted for a
//     key that exists only for this request (X25519): a recorded exchange is of no use to somebody
//     who gets the token later.
//   - Two machines with the same name or address are told about each other.
//   - Every answer is limited in size and time. Messages that cannot be read are dropped.
//
// This package makes no decisions, writes no file but the machine's id, and does not use etcd. A
// card is what a machine believed when it sent it.
package rendezvous
