// Package lb is a TCP load balancer for API servers. Its clients do not notice when a server
// fails.
//
//	clients ──▶ listeners ──▶ dataplane.Engine ──▶ backends
//	                              │    ▲
//	               Router: Pick,  │    │ Cut, CloseQuiet
//	               Trouble        ▼    │
//	 Source ──list──▶ Balancer ── pool.Pool, pool.Health ◀── probe.Prober (one a backend)
//	 admin socket ──drain──▶ │
//	                         └──▶ status, metrics, last good list on disk
//
// TLS connections are passed through. Package dataplane moves the bytes and knows nothing of
// health, package pool makes the decisions, and package probe checks the backends. Balancer, in
// this package, connects them. Package server runs it as a process, with sockets from packages listen
// and handover.
//
// Where to read what happens to connections when an API server hangs:
//
//	dataplane/dial.go    silent: a new connection gets no first byte in time, and its
//	                     ClientHello is sent to another backend
//	router.go            Trouble: the backend is probed at once
//	probe/check.go       its probes get no answer either: pool.Silent
//	probe/followup.go    a healthy one gets a second request; if that is not answered, either,
//	hang.go              unanswered decides whether it hangs, without waiting for the timeout
//	control.go           observed gets each probe's result, and passes it on:
//	pool/health.go       Observe: the backend is ejected, so it gets no new connections
//	hang.go              noteHang, cutHanging: once another backend has answered a probe since,
//	dataplane/engine.go  Cut resets the old connections, and their clients connect again
//
// overload.go postpones that while the backends are overloaded. network.go has the faults that the
// checks do not show in time: lost packets, and a master that is cut off (distress.go).
//
// Invariants:
//
//   - Old connections are reset only if they would hang, because their backend is silent, is behind a
//     bad network or has had no etcd for long, and another backend is ready.
//   - A list of backends with an error in it changes nothing.
//   - If no backend is ready, all are tried.
//   - No byte passes through this package, so a stuck control loop, a full disk or an
//     unanswered probe delays no connection.
//
// The balancer does not terminate TLS, balance the requests within a connection, or decide
// which machines are masters. See DESIGN.md.
package lb
