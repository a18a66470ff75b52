// Package membership makes a machine a member of the cluster, or a spare. Bootstrap, join and restore run its
// steps between those of package converge:
//
//	meet       join the rendezvous of the machines with the key      rendezvous.go
//	secrets    create the cluster's keys, or fetch them    ◀── Agree secrets.go
//	intent     create the cluster, or get a slot in it     ◀── Agree member.go, spare.go
//	etcd       start the member                                      member.go, address.go
//	vote       wait until it is a voter                              member.go
//
// If the configuration has discovery instead of masters, discover.go first gets their list, which
// one machine chooses (choose.go).
//
// Two steps wait for the other machines. While they do, Agree (agree.go) looks at who takes part
// in the rendezvous until Decide (decide.go) says what this machine may do.
//
// At most one machine ever creates the cluster, and only while all masters (except spares and those
// named in --without) are at the rendezvous and none of them knows of a cluster. All others join as
// learners. So a machine that lost its data cannot create a second cluster.
//
// Decide and the functions it calls are pure. The changes of etcd's members are made by package etcdadmin.
package membership
