// Package units describes supervised processes, and Host, the interface of whatever runs them.
//
//	Plan ──Host.Render──▶ Files ──Host.Install──▶ units that a Manager starts and stops
//
// The hosts are in subpackages: systemd controls systemd over D-Bus (on real machines), and child
// runs the processes itself (for hactl dev). test/unitstest has the tests that all must pass.
package units
