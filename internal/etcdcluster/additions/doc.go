// Package additions is the directory of what hactl adds to etcd's server. etcd itself is not patched:
// each addition is a gRPC interceptor, a goroutine or a listener around it.
//
//	package   etcd.disable   what it does                             relies on
//
//	election  earlyElection  elects a leader as soon as the old       MsgForgetLeader and MsgHup reach
//	                         one's process is lost (ADR 17)           Raft through Process
//	gray      grayFailover   replaces a leader that is slow or loses  CutPeer drops a peer's messages; the
//	                         packets, and has a slow member's         histogram of the log's syncs;
//	                         clients relayed (ADR 52)                 election; detour
//	repeat    repeatWrites   proposes a write again that was lost     LinearizableReadNotify; the text
//	                         with a leader; its fence stops the       of ErrProposalDropped; at most 128
//	                         first proposal (ADR 18)                  comparisons in a transaction
//	detour    detour         another member answers while this one    Raft continues while the database
//	                         is defragmented (ADR 19)                 is locked; relay
//	standin   standIn        another member answers the API server    backstop; relay
//	                         while its own is down (ADR 24)
//	keyguard  always on      only API servers write Kubernetes'       the list of requests that write
//	                         keys (ADR 16); some clients reach only   keys
//	                         leases (ADR 48)
//	relay     -              forwards calls, for detour and standin,  the errors after which etcd's
//	                         and paces watches without a leader       client repeats a write
//	backstop  -              two listeners at one address, for        Linux prefers the more specific
//	                         standin                                  socket, and closes a killed
//	                                                                  process's highest descriptors first
//
// etcd.stock: true in cluster.yaml turns off all that have a switch. The sixth switch, autoRebuild, is
// the agent's, which calls etcdadmin's Rejoin. The checks that decide whether a member may run at all
// (intent, generation, older disk images, damage) are part of the member, and its hooks on etcd's log
// lines are in internal/etcdlog. docs/etcd-differences.md has the user's view.
//
// This package has only tests, of the additions together. TestWhatWeRelyOnInEtcd fails if a new etcd
// changes behaviour that it does not promise.
package additions
