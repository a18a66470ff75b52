// Package etcdlock implements lease.Lock on an etcd cluster.
//
//	/hactl/singletons/NAME/term              who holds the lock; written only when it is taken and released
//	                       beat              written by each renewal
//	                       order             an order from a person: pause, or hand over to a candidate …
//	                       waiting/WHO       a candidate; on an etcd lease, so it disappears with its process
//	                       will              a note from the holder to its successors; only the virtual IP has one
//
// The token is the revision of the transaction that took the lock. It is also the modification
// revision of the key term until the lease ends, so one comparison protects everything:
//
//	take     if term, beat and order are as seen   → put term, put beat
//	renew    if mod_revision(term) = token          → put beat
//	release  if mod_revision(term) = token          → put term (ended)
//
// Other programs that write to this etcd can use the same comparison. The lock does not depend
// on an etcd lease: a deposed etcd leader can revoke leases or answer keep-alives, and a new
// leader extends them all.
//
// Each call goes to the endpoint that answered last and, if no answer comes within
// hedgeAfter, to the others as well. The comparison makes a repeated call harmless. One
// frozen or cut-off member costs hedgeAfter, once.
package etcdlock
