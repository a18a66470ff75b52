// Package rollout does one master's parts of an upgrade. When the record in etcd says that this master
// is next, its agent starts `hactl upgrade work`, which calls Run.
//
//	healthy? ──▶ switch binaries ──▶ restart ──▶ serves? accepts a write? ──▶ done
//	                                                  │ no
//	                                                  ▼
//	                                old binaries, restart ──▶ failed, and why
//
// Read it in this order:
//
//	run.go          Run, and the wait for a healthy cluster
//	obstacles.go    the reasons in a status report for which ops/restart refuses to begin
//	runner.go       the loop: begin a part in the record, do it, roll it back if it fails, record the result
//	kubernetes.go   a part of a Kubernetes upgrade: switch, restart, verify
//	hactl.go        the same for hactl's own binaries
//	caller.go       how the bootstrap that it starts knows of the upgrade, also of an older release's
//	verify.go       the test write and the test pod
//
// Each part is idempotent: after an interruption it starts again, and finds what is already done.
// The restart itself waits for the cluster's restart lock, in package converge; the controllers need no lock.
// The last part of Kubernetes also writes the version into the configuration, and restarts the agent. For hactl, the
// new program's `hactl bootstrap` does the restarts.
package rollout
