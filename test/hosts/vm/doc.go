// Package vm adds a machine with its own kernel to a lab: QEMU with emulated processors, a disk, and a
// hardware watchdog. It shows what the lab's containers cannot: control groups that limit, kernel
// modules, AppArmor and SELinux, and a power cut that loses what was not synced.
//
// The machine is over ten times slower than its host, so it shows behaviour, never times. A lab has
// room for one. Bare needs no lab: it boots the same kernel with a single program, and has a clock of its own.
package vm
