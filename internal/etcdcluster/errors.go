package etcdcluster

import "errors"

var (
	// ErrNoIntent is returned if the machine has neither data nor an intent, because nobody has
	// told it to create or join a cluster.
	ErrNoIntent = errors.New("this machine was never told to create or join a cluster")
	// ErrDataLost is returned if the machine was a member and its data are gone. Under its old
	// ID it could contradict its earlier votes.
	ErrDataLost = errors.New("the data of this etcd member are lost")
	// ErrOtherCluster is returned if the data or the intent belong to a different cluster from
	// the one in the configuration.
	ErrOtherCluster = errors.New("the etcd data belong to another cluster")
	// ErrOtherMember is returned if the data or the intent are those of another member, for
	// instance because the folder was copied.
	ErrOtherMember = errors.New("the etcd data belong to another member")
	// ErrRemoved is returned if the member was removed from its cluster.
	ErrRemoved = errors.New("this member was removed from its cluster")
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
	// ErrCommandRuns is returned by LockCommands while another command changes this machine.
	ErrCommandRuns = errors.New("another hactl bootstrap, join, leave, reset, restore or recover runs on this machine")
	// ErrInUse is returned if another process uses the data folder.
	ErrInUse = errors.New("the etcd data folder is in use")
	// ErrIntentExists is returned by WriteIntent if the machine has data, or already has an
	// intent that is used or different.
	ErrIntentExists = errors.New("this machine already belongs to a cluster")
	// ErrCloseTimeout is returned by Run if the member did not close in time. The process
	// should exit. Every write that was answered is on the disk.
	ErrCloseTimeout = errors.New("etcd did not close in time")
	// ErrStopped is returned by Run if the server ended by itself.
	ErrStopped = errors.New("etcd stopped by itself")
	// ErrRefused is wrapped by the errors of Guard and MakeRoom for a change that would put the
	// quorum at risk.
	ErrRefused = errors.New("refused")
	// ErrNoMember is returned if no member has the given name or ID.
	ErrNoMember = errors.New("no such member")
	// ErrUnreachable is returned if no member of the cluster answers.
	ErrUnreachable = errors.New("no etcd member answers")
)
