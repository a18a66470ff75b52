// Package converge brings a master's files, units and node to the state that its configuration describes, and
// restarts what must be. Bootstrap, join, restore, upgrade and adoption only decide about members and data, and
// put these steps among their own, or call [Run] with a [Goal]. Start reading at converge.go.
//
//	preflight  check this machine                          preflight.go
//	config     install the configuration                   install.go
//	           ··· the caller provides the cluster's keys
//	files      write certificates and kubeconfigs          converge.go
//	units      install unit files                          units.go, render.go; replaced.go in an upgrade
//	           ··· the caller provides a voting member
//	start      restart what changed, and start the rest    start.go, turn.go, vip.go, drop.go
//	serve      wait until clients are served               serve.go, addons.go
//	node       become a node, as mastersAsNodes says       node.go, pods.go
//
// Rotation and recovery replace keys or data, and no unit file. They only need restarts, and get them from
// [Processes] and [DropCache].
//
// Where the rules are:
//
//   - A unit is restarted if its file changes. fingerprint.go makes the file change with what the program reads.
//   - The journal lists the unit before its file changes, and until it has restarted. So every step can be
//     run again, and an interrupted command forgets no restart.
//   - A restart waits for its turn in turn.go, which asks package restart. [Fresh], [Relaunch] and [DropCache]
//     say which restarts need no turn.
//   - [Wanted] has all that an upgrade, a repair or a restore wants differently.
//
// stop.go is the way back. The package does not change etcd's members or data (packages membership and restore).
package converge
