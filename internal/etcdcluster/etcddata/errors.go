package etcddata

import "errors"

var (
	// ErrDataLost is returned if the machine was a member and its data is gone. Under its old
	// ID it could contradict its earlier votes.
	ErrDataLost = errors.New("the data of this etcd member is lost")
	// ErrInUse is returned if another process uses the data directory.
	ErrInUse = errors.New("the etcd data directory is in use")
	// ErrOtherMember is returned if the data or the intent are those of another member, for
	// instance because the directory was copied.
	ErrOtherMember = errors.New("the etcd data belongs to another member")
	// ErrRemoved is returned if the member was removed from its cluster.
	ErrRemoved = errors.New("this member was removed from its cluster")
	// ErrIntentExists is returned by WriteIntent if the machine has data, or already has an
	// intent that is used or different.
	ErrIntentExists = errors.New("this machine already belongs to a cluster")
)
