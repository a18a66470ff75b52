// Package retire is hactl leave and hactl reset on a machine that may be a worker, a master, or
// both. It orders the work of packages worker and bootstrap: first the node, then the master. On a
// machine that is both, the node is only touched if a dry run shows that the master may go, too.
package retire
