// Package apply makes machines what cluster.yaml says, by running hactl's own commands on them.
//
//	lock the masters ─▶ survey all ─▶ plan.Make ─▶ upload, and check all ─▶ the stages ─▶ add-ons ─▶ status
//	     lock.go          survey.go                    prepare.go             tasks.go     addons.go
//
// apply.go has that order, machine.go and scripts/ what runs on a machine, and inputs.go reads local files.
// join.go has the tokens, and decides which worker gets one. adopt.go has the tasks for a kubeadm cluster.
// releases.go has the add-ons that are Helm releases, and helm.go renders the other charts.
//
// Invariants:
//
//   - Until all machines have passed their checks, none gets more than uploads. By then, all charts are fetched or rendered.
//   - Nothing is remembered between runs, and every task can be run again.
//   - A run that loses the lock of a master stops, and its commands end before a lock that it can no longer renew.
//   - Tokens and keys travel on standard input.
//   - What a worker says about itself never gets it a token for a node that exists, except in a restore.
package apply
