package etcdcluster

import "errors"

var (
	// ErrNoIntent is returned if the machine has neither data nor an intent, because nobody has
	// told it to create or join a cluster.
	ErrNoIntent = errors.New("this machine was never told to create or join a cluster")
	// ErrOtherCluster is returned if the data or the intent belong to a different cluster from
	// the one in the configuration.
	ErrOtherCluster = errors.New("the etcd data belong to another cluster")
	// ErrOvertaken is returned if the cluster was restored or recovered without this member,
	// whose data are of an earlier generation.
	ErrOvertaken = errors.New("the cluster went on without this member")
	// ErrCorrupt is returned if a member's data differ from those of a majority of the voters at
	// the same revision.
	ErrCorrupt = errors.New("the data of this member differ from the others'")
	// ErrOutdated is returned if the member lacks entries that it has confirmed to the others.
	ErrOutdated = errors.New("the data of this member are outdated")
	// ErrDiverged is returned if other members have committed other entries in place of this one's.
	ErrDiverged = errors.New("this member and the others have different histories")
	// ErrCloseTimeout is returned by Run if the member did not close in time. The process
	// should exit. Every write that was answered is on the disk.
	ErrCloseTimeout = errors.New("etcd did not close in time")
	// ErrStopped is returned by Run if the server ended by itself.
	ErrStopped = errors.New("etcd stopped by itself")
)
