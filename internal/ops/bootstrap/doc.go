// Package bootstrap is the commands hactl bootstrap and hactl join, which make a machine a master. Every master
// runs the same command, and repeats the command to continue after an interruption, or to apply a changed configuration.
//
// The package only orders the steps of two other packages: membership decides whether this machine creates the cluster
// or joins, and converge writes the machine's files and starts its units. README.md describes each step.
// Validate and Units show beforehand what bootstrap would make of a cluster.yaml. They install nothing.
package bootstrap
