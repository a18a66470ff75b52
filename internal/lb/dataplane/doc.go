// Package dataplane moves bytes between clients and backends.
//
//	listener ─▶ accept ─▶ [ClientHello complete?] ─▶ Router.Pick ─▶ connect ─▶ send hello ─▶ first byte ─▶ copy/splice
//	                                                     ▲                 refused, reset, silent │
//	                                                     └──────── the same hello, another backend ┘
//
// There are a few loops, each a goroutine. A loop waits for epoll and does everything else
// without waiting, so a connection has no goroutine or buffer of its own. An idle connection
// costs one small struct and its two sockets.
//
// Invariants:
//
//   - Only a connection's own loop uses its fields. Other goroutines post a function to the
//     loop's mailbox.
//   - Until the backend's first byte, at most MaxHello bytes of the client are kept and can be
//     sent to another backend. After it nothing is ever repeated.
//   - In hello mode only the ClientHello is sent before the backend's first byte. What follows
//     it (early data) waits, so only one backend gets it.
//   - A target that is held gets no byte of a new connection.
//   - A direction is read only when everything read before has been written, so a slow reader
//     costs a limited amount of memory.
//   - An event for a connection that has been closed is recognised by its generation.
//
// The package knows nothing of health checks, configuration or Kubernetes, and of TLS only the
// length of a ClientHello. The Router decides where connections go.
package dataplane
