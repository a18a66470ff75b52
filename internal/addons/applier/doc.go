// Package applier makes Kubernetes hold what the add-ons in etcd say. Lead runs on the one master that
// has the lease, and repeats a pass for each add-on, independently of the others:
//
//	observe   read each object, and find out whose it is              observe.go
//	record    add the objects to the inventory                        pass.go
//	apply     namespaces, CRDs until established, the rest, webhooks  apply.go
//	prune     what is in the inventory and no longer wanted           prune.go
//	judge     health, for the add-on's status                         health.go
//
// Diff is a pass that writes nothing. schema.go checks for it what the server has no CRD for yet. drift.go
// decides which fields are left to others, and update.go makes the changes that only kubectl's way allows.
//
// Guarantees, wherever a pass is killed or frozen:
//
//   - No request leaves after the lease's deadline. One that is late all the same cannot change or
//     delete an object that has changed since it was read. Writes to etcd depend on the lease's token.
//   - An object is in the inventory before it is created, and until it is gone.
//   - Only objects in the inventory that have the add-on's label are deleted, and only after an apply
//     without errors. An add-on that cannot be read deletes nothing.
//   - CRDs, namespaces, volumes, claims and their owners are deleted only on request. Such a request, like one
//     to recreate or adopt, holds for the objects that the user has seen, and ends once it is carried out.
//   - A deleted namespace or claim is not created again while keepDeleted keeps its volume.
//   - Nothing of an add-on is written while one of its objects is somebody else's.
//
// This is the only package that imports fluxcd/pkg/ssa and controller-runtime.
package applier
