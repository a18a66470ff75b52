package etcddata

import "errors"

var (
	// ErrDataLost is returned if the machine was a member and its data are gone. Under its old
	// ID it could contradict its earlier votes.
	ErrDataLost = errors.New("the data of this etcd member are lost")
	// ErrInUse is returned if another process uses the data folder.
	ErrInUse = errors.New("the etcd data folder is in use")
	// ErrOtherMember is returned if the data or the intent are those of another member, for
	// instance because the folder was copied.
	ErrOtherMember = errors.New("the etcd data belong to another member")
	// ErrRemoved is returned if the member was removed from its cluster.
	ErrRemoved = errors.New("this member was removed from its cluster")
	// ErrIntentExists is returned by WriteIntent if the machine has data, or already has an
	// intent that is used or different.
	ErrIntentExists = errors.New("this machine already belongs to a cluster")
)
