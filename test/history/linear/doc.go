// Package linear judges the history of a lease.Lock.
//
// Check uses porcupine to look for an order of all calls, each between its beginning and its
// answer, in which a single lock would have given the same answers: a take succeeds only on the
// record that its candidate saw, a renewal only in its own lease, tokens grow, and nobody reads
// an outdated state. Early checks the times: nobody takes the lock before the last lease was
// released or had expired, counted from the sending of its last answered renewal.
//
// Whether the work ran only during the leases must be checked in the logs of the work.
package linear
