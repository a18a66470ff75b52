// Package fencer is the unit hactl-fence, which keeps a node's failover.Promise.
//
//	each tick (fencer.go): heartbeats that are due ─▶ lease lapsed? ─▶ close the gate, kill (sweep.go) ─▶ feed the watchdog
//	periodically (reconcile.go): write the promise to the Node, or withdraw it; learn which pods may keep running
//
// A tick waits for neither the network nor a disk, and needs neither the kubelet nor the container runtime. The gate is
// a file without which the kubelet does not start (unit.go), so a fenced node starts no pod, even after a reboot.
// Only a kubelet that systemd has not started can hold up a sweep, if its disk hangs; then the watchdog resets the machine.
// The fencer is also a witness for other nodes.
package fencer
