// Package vip keeps a virtual IP on one master whose balancer serves, and that reaches etcd's quorum.
//
//	keeper.go   a master is a candidate while its balancer serves and its interface is up
//	hold.go     the holder of the lease keeps the address while renewals are answered, and announces it
//	witness.go  the others ping the address, and take the lease early if its holder falls silent
//	clients.go  a new holder ends the connections that the last one has left hanging
//	hooks.go    in clouds and routed networks, commands replace announcements and pings
//
// A holder removes the address 1.5 s after it sent its last answered renewal. If it is killed or frozen,
// the kernel does: see package link. Before a planned move it lets the balancer end the clients' connections,
// and afterwards it forwards the SYNs of new clients to its successor.
//
// Unlike a singleton, the address may be on two masters for a moment, since a holder that is cut off
// cannot be told from one without power. That does no harm: every balancer leads to the same API
// servers. Fencing tokens still only grow. design/decisions/0033 has the reasons.
package vip
