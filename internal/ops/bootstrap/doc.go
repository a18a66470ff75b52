// Package bootstrap makes a machine a master. Every master runs the same command, and runs it
// again to continue if it was interrupted.
//
// Run takes these steps. Each one is recorded in the journal when it begins and when it is done:
//
//	preflight  check this machine                                    preflight.go
//	config     install the configuration                             install.go
//	meet       join the rendezvous of the machines with the token    rendezvous.go
//	secrets    create the cluster's keys, or fetch them    ◀── agree secrets.go
//	files      write certificates and kubeconfigs                    run.go
//	units      install unit files                                    units.go, render.go
//	intent     create the cluster, or get a slot in it     ◀── agree member.go, spare.go
//	etcd       start the member                                      member.go, start.go
//	vote       wait until it is a voter                              member.go
//	start      start everything else                                 start.go, turn.go
//	serve      wait until clients are served                         serve.go
//	node       become a node, as mastersAsNodes says                 node.go, pods.go
//
// If the configuration has discovery instead of masters, discover.go first gets their list, which
// one machine chooses (choose.go).
//
// Two steps wait for the other machines. While they do, agree (agree.go) looks at who takes part
// in the rendezvous until Decide (decide.go) says what this machine may do. Package restore runs
// these steps between its own, through a Session (session.go); leave.go and reset.go are separate commands.
//
// Guarantees:
//
//   - At most one machine ever creates the cluster, and only while all masters (except spares and
//     those named in --without) are at the rendezvous and none of them knows of a cluster. All
//     others join as learners. So a machine that lost its data cannot create a second cluster.
//   - Every step can be run again. If a command is killed at any point, running it again
//     continues.
//   - Leave removes a member only if the others will have a safe quorum. It checks that before it
//     stops anything, and again before the removal.
//
// Decide and the functions it calls are pure. This package does not run the parts (systemd does),
// render what they need (package master) or change etcd's members (package etcdcluster).
package bootstrap
