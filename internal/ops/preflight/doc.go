// Package preflight checks whether this machine can be a master, and reports all problems with
// their fixes before anything is changed.
//
//	Gather(ctx, Config) ─▶ Facts ─▶ NewReport(facts, ignore) ─▶ table, JSON, exit code
//
// Gather collects facts (files, sockets, D-Bus, the disk's speed) and judges nothing; NewReport
// judges them and accesses nothing. If something could not be examined, that is a fact, too, and
// results in a warning.
//
// To add a check, write its judge, give it a row in allChecks (checks.go) and one in README.md, and test it. If it
// needs a new fact, add that to Facts and Gather (gather.go); or for a node, to worker and lookWorker (worker.go).
//
// Guarantees:
//
//   - Nothing is changed: measuring the disk uses an unnamed file, ports are bound without
//     listening, and the address is probed like a new host would.
//   - It ends: every examination has its own time limit.
//   - This installation's own files and ports are not reported as problems, so that it can run on
//     a running master.
//
// This package does not find the other masters. The caller passes them as Peers, and BlockedPorts
// reports which of their ports a firewall blocks. Flows lists the ports that package probe tries before
// anything is installed.
package preflight
