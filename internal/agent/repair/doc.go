// Package repair has the agent's parts that act when something on this host fails, mildest first.
//
//	Watchdog     restarts a unit that hangs; package watchdog decides
//	Quarantine   takes the host out of service if restarts do not help, and drains other such hosts
//	Reboot       reboots a host that stays quarantined, if the configuration allows it
//	Outsider     stops the units of a machine that is no longer a member
//
// Whether the cluster can do without a unit or a host is decided in ops/restart.
package repair
