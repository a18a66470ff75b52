// Package steps runs a command that changes a machine as a list of named steps, and has the lock
// that allows only one such command at a time.
//
// Every step must detect work that is already done. An interrupted command is then continued by
// running it again, from the first step.
//
// Upgrades and rotations do not use this package: their state is cluster-wide, in etcd.
package steps
