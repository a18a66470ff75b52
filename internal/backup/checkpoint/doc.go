// Package checkpoint keeps a copy of what belongs to a master's etcd data before a restore replaces
// it: the keys, without which the data cannot be read, and the configuration.
//
//	Begin ──▶ the restore replaces files and data ──▶ Finish
//	  │             (meanwhile: Pending)
//	  └──▶ checkpoints/CLUSTER-ID/ ──▶ Open, PutBack
//
// Guarantees:
//
//   - A copy is made even if the restore changes no file: keys may be rotated before it is undone.
//   - While a change is pending, the files may not fit the data, and never overwrite its copy.
//   - Begin and PutBack can be interrupted and repeated.
//
// This package does not move etcd's data, or stop anything.
package checkpoint
