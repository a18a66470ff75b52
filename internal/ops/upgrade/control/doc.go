// Package control is what a user does with an upgrade: Plan, Apply, Pause, Finalize, Rollback and Status.
//
//	Plan ──▶ store the new binaries on this master ──▶ write the record to etcd ──▶ follow it
//
// It restarts nothing. Each master does its own parts (package rollout) when the record says so, so an
// upgrade continues if the command ends.
package control
