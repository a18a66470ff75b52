// Package link puts a virtual IP on a network interface, tells and asks the neighbours about it, and pings it.
//
// The address is a /32 or /128 with a lifetime, so the kernel removes it unless it is put there again.
// It is deprecated from the start and stands behind the machine's own address, so it is not chosen as
// a source. The lifetime also tells it from an address that somebody else has configured, which this
// package never touches.
package link
