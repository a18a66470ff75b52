// Package retire is hactl leave and hactl reset on a machine that may be a worker, a master, or both.
//
// retire.go orders the work: first the node (package worker), then the master (leave.go, reset.go). On a
// machine that is both, the node is only touched if a dry run shows that the master may go, too.
//
// A member is only removed if the others will have a safe quorum. That is checked before anything is
// stopped, and again before the removal.
package retire
