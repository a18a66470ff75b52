// Package addons keeps in etcd which add-ons a cluster should have, so that they are in every backup
// and the same for all masters.
//
//	users' files ── manifest ──┐
//	                           ├──▶ Store ──▶ applier ──▶ Kubernetes
//	cluster.yaml ── settings ──┘      ▲          │
//	                (builtin)         └──────────┘ inventory, status
//
// An add-on has four keys, which are changed in transactions:
//
//	wanted/NAME      its Record
//	objects/NAME     its objects, compressed; encrypted if one of them is a Secret
//	inventory/NAME   what may exist in Kubernetes because of it
//	status/NAME      its Status
//
// Commands write the first two, and agents end a Record's Consent. Only the applier writes the others,
// through a Fenced store. An add-on is removed by a Record that says so, never by a missing or
// empty one.
package addons
