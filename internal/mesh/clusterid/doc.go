// Package clusterid keeps the generations of a cluster apart. Each restore and recovery gives etcd
// a new cluster ID, but keys and addresses stay. So if a master is recovered that was only cut off,
// nothing else tells its cluster from the other one.
//
// An API server has the ID as a name in its certificate, where every balancer can read it
// (label.go). A client of etcd sends the ID with each call, and checks it in each answer (pin.go).
// IDs are hexadecimal, as etcd writes them.
package clusterid
