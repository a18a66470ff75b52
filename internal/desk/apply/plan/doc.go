// Package plan decides what hactl apply does. It is pure: Make turns an Input, which is the file and what
// the machines have said, into a Plan.
//
// input.go has the input, refuse.go and living.go the safety rules, plan.go the order of the stages, masters.go and
// workers.go their tasks, replace.go those that exchange masters, adopt.go those for a kubeadm cluster,
// settings.go lists what changes, and catalog.go chooses packages.
//
// Invariants:
//
//   - Nothing is planned while a machine of the file belongs to another cluster, or has another name or role.
//   - No cluster is created while a machine of the file knows one, and none is created or restored while one
//     answers on other masters.
//   - A practice copy and a real cluster share no machine.
//   - A master that is kubeadm's, or can go back to it, gets only the steps of an adoption.
//   - Nothing is removed without Prune, and nothing on a machine that is not certainly the cluster's.
//   - No plan lowers the number of failures that the cluster tolerates, unless its question says so.
//   - No kubelet becomes newer than the API that the masters serve.
//   - A plan depends on the machines alone, so the plan after an interruption is the rest of the interrupted plan.
//
// Whether a master may restart, leave or be upgraded now is decided by the commands on the machines.
package plan
