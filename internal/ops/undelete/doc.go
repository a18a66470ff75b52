// Package undelete brings deleted objects back, through the API server of a running cluster.
//
// Package past finds the objects as they were. plan.go compares them with the cluster, by the rules in rules.go,
// version.go, claims.go, volume.go and job.go. write.go carries the plan out, and status.go creates custom resources.
//
// Invariants:
//
//   - No object that exists is replaced. Only three kinds are updated: a released volume is reserved for its old claim,
//     a new, empty default ServiceAccount gets the settings of the old one, and a definition briefly has one more version.
//   - A volume that another claim has, or has left behind, is never taken.
//   - No Job, and no pod that runs once, runs again unless it is named.
//   - A custom resource never exists without its status and its finished Jobs, unless the user asks for that.
//   - No StatefulSet starts on an empty claim while the old one's volume is retained, unless the plan says so.
//   - No object refers to an owner that does not exist, since the garbage collector would delete it.
//   - Nothing is created after a failure: a workload would start without its data, or make an empty claim.
//   - A plan depends on the past and the cluster alone, so the one after an interruption is the rest of the one before.
//     A past that only etcd has is first saved in a backup, and one that may have a newer, unreadable rival is refused.
package undelete
