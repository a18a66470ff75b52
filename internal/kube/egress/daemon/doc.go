// Package daemon runs the two ends of package egress as units: hactl-egress on a master, and
// hactl-tunnel on a node. It finds their files and sockets, and reports to their supervisor.
package daemon
