// Package link adds a virtual IP to a network interface, announces and probes it by ARP or NDP, and pings it.
// It also ends the connections that clients had to it on another machine, and hands SYNs on to the next one.
//
// The address is a /32 or /128 with a lifetime, so the kernel removes it unless it is renewed.
// It is deprecated from the start and is listed after the machine's own address, so it is not chosen as
// a source. The lifetime also distinguishes it from an address that somebody else has configured, which this
// package never touches.
package link
