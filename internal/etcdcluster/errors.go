package etcdcluster

import "errors"

var (
	// ErrNoIntent is returned if the machine has neither data nor an intent, because nobody has
	// told it to create or join a cluster.
	ErrNoIntent = errors.New("this machine was never told to create or join a cluster")
	// ErrOtherCluster is returned if the data or the intent belong to a different cluster from
	// the one in the configuration.
	ErrOtherCluster = errors.New("the etcd data belongs to another cluster")
	// ErrOvertaken is returned if the cluster was restored or recovered without this member,
	// whose data is of an earlier generation.
	ErrOvertaken = errors.New("the cluster was restored or recovered without this member")
	// ErrCorrupt is returned if a member's data differs from that of a majority of the voters at
	// the same revision.
	ErrCorrupt = errors.New("the data of this member differs from the others'")
	// ErrOutdated is returned if the member lacks entries that it has confirmed to the others.
	ErrOutdated = errors.New("the data of this member is outdated")
	// ErrDiverged is returned if other members have committed other entries in place of this one's.
	ErrDiverged = errors.New("this member and the others have different histories")
	// ErrCloseTimeout is returned by Run if the member did not close in time. The process
	// should exit. Every write that was answered is on the disk.
	ErrCloseTimeout = errors.New("etcd did not close in time")
	// ErrStopped is returned by Run if the server ended unexpectedly.
	ErrStopped = errors.New("etcd stopped unexpectedly")
)
