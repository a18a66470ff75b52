// Package relay runs hactl's commands on a master, for an administrator who is on another machine.
//
// pick.go finds a master that responds, target.go verifies it, job.go runs one command there, files.go carries its
// files, hints.go adapts what it suggests, page.go forwards the dashboard, and fleet.go asks many clusters for
// their status.
//
// Invariants:
//
//   - No command runs on a machine that has recorded another cluster, another name or other keys than the context's.
//   - A master is chosen before a command starts. After that, a Job never runs anywhere else.
//   - A command ends when its connection does, unless its Job Outlives that.
//   - A master needs nothing but sh, the core utilities and its own hactl, of any release.
package relay
