// Package artifacts stores the binaries and packages that an upgrade needs on each master, and copies
// them between masters, so that only the master on which the upgrade starts needs the new ones.
//
//	KubeStore, HactlStore ──Handlers, in the agent──▶ the stores of the other masters
//
// Binaries are stored only if they match the checksums in the upgrade's record, run, and report the
// expected version. A master keeps the previous version too, so a rollback downloads nothing.
package artifacts
