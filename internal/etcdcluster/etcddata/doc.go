// Package etcddata reads and writes an etcd member's files. It needs no running member, no quorum and
// no network.
//
// The state directory has what must survive the loss of the data:
//
//	intent.go      which member this machine is, or may become once
//	generation.go  which restore or recovery its data comes from
//	absence.go     when it was off, and so whether it yields to a later generation
//	notes.go       why it does not start, for its agent
//	exchanged.go   when its data was last replaced
//	rewind.go      whether its clients have seen revisions that its data lacks
//	discard.go     an operator's request to discard its data
//	lock.go        whether it runs, votes and serves
//
// The data directory is etcd's own:
//
//	data.go        whose data it is
//	datastatus.go  how recent it is, for a recovery
//	history.go     how its log ends, to compare with other members'
//	database.go    the bolt file, read without panics
//	aside.go       old data is moved aside, never deleted
//	space.go       whether the disk has room for new data
//
// Package etcdrestore writes new data.
package etcddata
