// Package steps has what every command needs to do its work in front of a user: a Runner, which runs a list of
// named steps and prints the progress, which other commands do with Say; Wait, the way to wait; Confirm, the question; and the Lock that
// allows only one command at a time to change a machine. Package connect has a command's clients.
//
// Every step must detect work that is already done. An interrupted command is then continued by
// running it again, from the first step.
//
// Upgrades and rotations have no list of steps: their state is cluster-wide, in etcd.
package steps
