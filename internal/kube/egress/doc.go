// Package egress carries an API server's connections to Services and pods through nodes, for masters
// that are not on the pod network. Webhooks and aggregated APIs need that (design/decisions/0028).
//
//	kube-apiserver ──CONNECT──▶ Proxy ──▶ kubelets and every other address, directly
//	              Unix socket     ▲
//	                              │ mutual TLS, opened by the node; HTTP/2 CONNECT the other way
//	                            Tunnel ──▶ addresses in the Service and pod ranges
//
// Every node offers a tunnel to every master. A master keeps a few, and tells the other nodes when to
// ask again (pool.go). A dial tries them in quick succession, and the first to connect wins (race.go).
// While it has none, it uses those of the other masters (peers.go).
//
// Guarantees:
//
//   - A node listens on no port. It takes requests only from the holder of an API server's key, and
//     only for the ranges.
//   - A master takes tunnels only from nodes, one from each, and requests only from its API
//     server and from other masters.
//   - A tunnel ends when its peer's certificate is no longer trusted, or its node is deleted or revoked (nodes.go).
//   - Connections through a silent node, or to a pod whose machine is silent, are closed within
//     seconds, so that the API server dials again.
//
// Nothing but a TLS ClientHello is ever sent twice: a request that is under way when its node or
// pod is lost fails.
package egress
