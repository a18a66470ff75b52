// Package probe finds out whether one machine reaches a port of another, before anything listens there.
//
//	Connect ─ JSON-RPC over ssh ─▶ Serve on machine A ── TCP, UDP ──▶ Serve on machine B ◀─ Connect
//
// A TCP port is open if a connection succeeds. A refusal only counts as closed if Serve itself listens there,
// because a firewall's rejection looks the same as a port that nobody uses.
//
// A UDP port is open if a datagram arrives. Serve sees it on a raw socket, which the kernel serves after the
// firewall. So it needs no answer, and also works where gossip or VXLAN already has the port.
//
// What cannot be found out counts as open.
package probe
