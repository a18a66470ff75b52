// Package reboot patches and reboots the machines of a cluster in turn, from the administrator's machine.
//
//	a master:      maintenance begin ─┐       ┌─ begin, again ─┐                    ┌─ maintenance end
//	the machine:                      └─ run ─┘                └─ mark, reboot, … ──┘
//
// plan.go says who has a turn, and when; reboot.go takes the turns; machine.go has the commands on a machine,
// identity.go recognizes it, and masters.go has those of hactl maintenance, which alone decides whether the cluster
// can do without it.
//
// The only state is the maintenance record in etcd, and a mark on each machine that has had its turn. So a run
// that was killed continues from any desk. If none does, the maintenance lapses: see roster.Attend.
//
// Invariants:
//
//   - Nothing changes on a host that is not the named machine of this cluster.
//   - A machine is rebooted only right after begin has said that it may go down, and only out of the boot in
//     which that was asked.
//   - Its maintenance ends only in a later boot. Until it has ended, no later turn begins.
//   - A maintenance that hactl reboot has not begun is not ended.
//
// See design/decisions/0038.
package reboot
