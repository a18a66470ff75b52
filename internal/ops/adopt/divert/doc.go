// Package divert sends new TCP connections to another port of this machine, by an nftables table, while the
// program behind their own port is exchanged. The table outlasts the process, but not a reboot.
package divert
