// Package distress lets a master's balancer tell the workers' balancers at once that the master is cut
// off from the other masters.
//
//	Follow ── a random token, every 5 s, over UDP ──▶ Beacon
//	       ◀───────── that token, on Call ──────────
//
// A call is a hint that may be lost. Nobody can forge one without seeing the follower's packets, and
// who sees those can reset its connections anyway. A beacon sends at most one datagram for each that
// it got, of the same size.
package distress
