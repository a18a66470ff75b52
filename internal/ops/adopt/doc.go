// Package adopt takes over a running kubeadm cluster, and gives the cluster back (design/decisions/0042). Every
// master runs the same command, and repeats the command to continue.
//
//	kubeadm ──Apply──▶ hactl, with a way back ──Commit──▶ hactl
//	   ▲                        │
//	   └──────────Undo──────────┘
//
// Plan (survey.go, package plan) only reads. record.go says whose turn it is; before.go is what a master
// saves for an undo. clients.go and nodes.go test the addresses that clients use.
//
// Apply converges to Installed, ends kubeadm's programs one by one, and moves the member's data. After each program it
// converges to Started for the unit that takes its place. In the end it runs the steps of hactl bootstrap.
//
// Guarantees:
//
//   - One master at a time is changed, and its member only stops while all others are healthy.
//   - A master keeps its turn until the API answers at every address at which the master reached the API before.
//   - A member's data is in one place at any time, and no etcd is started on a directory without the data.
//   - kubeadm's etcd only gets data of its own release back.
//   - hactl's scheduler and controller manager take part in kubeadm's elections until Commit, which needs
//     all of kubeadm's schedulers and controller managers to be gone.
//   - Secrets are stored as kubeadm stores them until Commit.
//   - Once any master has had its turn in Undo, none commits, and the other way round.
//
// It leaves kubelets, add-ons, HAProxy, keepalived and kube-vip alone.
package adopt
