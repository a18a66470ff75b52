// Package nodefailover is the masters' part in moving work off a silent node. The rules are in package failover.
//
//	every master (watch.go):   follows the Nodes, probes them, and tells the others what it hears (hearings.go)
//	etcd's leader (lead.go):   tallies that, and takes a step for each silent or marked node (step.go)
//	a step:                    marks the Node first, and then changes its pods (pods.go, evict.go, released.go, fence.go)
//
// Every write names the version or the UID that it is meant for, and every step can be repeated. So two masters that
// act at once do no harm, and a new leader continues from the marks.
package nodefailover
