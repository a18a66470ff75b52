// Package apply makes machines what cluster.yaml says, by running hactl's own commands on them.
//
// Begin with apply.go, which lists all phases in their order. Each phase is a method of a small part, whose
// fields are what the part reads and what it keeps. Data flows one way, and the Result collects what the user is told:
//
//	Config ─▶ fleet, lock ─▶ survey ─findings─▶ proposal ─plan─▶ checks ─▶ stages ─▶ volumes ─▶ addonSync ─▶ health
//
//	lock.go      logs in to the machines, and keeps other runs out; survivors.go waits for an interrupted run
//	survey.go    asks the machines what they are, and chooses the master that speaks for the cluster (lead.go)
//	proposal.go  calls package plan, which is pure, shows the plan, and asks the user
//	check.go     uploads packages, and checks the machines and their ports (ports.go)
//	stages.go    carries out the plan; tasks.go has the commands, and join.go decides who gets a token
//	volumes.go   installs restic, and restores the volumes
//	addons.go    stores the user's add-ons; releases.go has those that are Helm releases
//	health.go    waits for the add-ons, and takes the cluster's health
//
// Before a run, inputs.go, files.go and addons_read.go read the local files. machine.go and scripts/ have what
// runs on a machine, and board.go prints the progress.
//
// Invariants:
//
//   - Until all machines have passed their checks, no machine gets more than uploads. By then, all charts are fetched or rendered.
//   - Nothing is remembered between runs, and every task can be run again.
//   - A run that loses the lock of a master stops, and its commands end before a lock that the run can no longer renew.
//   - Tokens and keys travel on standard input.
//   - What a worker says about itself never gets it a token for a node that exists, except in a restore.
package apply
