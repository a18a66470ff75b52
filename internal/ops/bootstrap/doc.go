// Package bootstrap is the commands hactl bootstrap and hactl join, which make a machine a master. Every master
// runs the same command, and runs it again to continue if it was interrupted, or to apply a changed configuration.
//
// The package only orders the steps of two others: membership decides whether this machine creates the cluster
// or joins it, and converge writes its files and starts its units. README.md describes each step.
// Validate and Units show beforehand what it would make of a cluster.yaml. They install nothing.
package bootstrap
