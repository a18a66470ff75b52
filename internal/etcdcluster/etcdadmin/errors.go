package etcdadmin

import "errors"

var (
	// ErrRefused is wrapped by the errors of Guard and RemovalsBeforeAdd for a change that would put the
	// quorum at risk.
	ErrRefused = errors.New("refused")
	// ErrNoMember is returned if no member has the given name or ID.
	ErrNoMember = errors.New("no such member")
	// ErrUnreachable is returned if no member of the cluster answers.
	ErrUnreachable = errors.New("no etcd member responds")
)
