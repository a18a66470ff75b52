// Package dev runs a whole control plane on one machine: every master is a set of processes that
// run the same binaries, on the same files, as a real master, but with its own loopback address
// and directory.
//
//	DIR/dev.json      what this directory is: version, masters, addresses
//	DIR/lock          held while a command changes the directory
//	DIR/kubeconfig    admin access through the control-plane endpoint
//	DIR/m1 … mN       --root of each master (etc, var, run)
//	DIR/front-door    --root of the control-plane endpoint: one more balancer, as a worker would run it
//
// Up acts as the administrator: it copies the configuration and the token to each master
// (prepare.go), and then runs on each what a user would (start.go): bootstrap for a new cluster,
// join for a master that has lost its data, and restore for a backup. Members simply boot.
//
// Only the units.Host differs: for each master, a child supervisor replaces systemd. It survives
// the shell that started it, and stops its master's processes when it dies. Up is idempotent: it
// starts what is missing, and leaves the rest alone.
//
// This adds no resilience to the machine: all masters share one kernel and disk.
package dev
