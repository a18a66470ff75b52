// Package endpoints makes the endpoints of the kubernetes Service follow the balancer's health checks
// (design/decisions/0032).
//
// Each API server renews a key in etcd, its master lease, and every 10 s copies the list of those keys to
// the Endpoints and the EndpointSlice. A lease lasts 15 s. The agent of etcd's leader only does sooner what
// would follow anyway: it deletes the lease of a server that is not ready, and copies the list.
//
// Guarantees:
//
//   - The API servers agree with every change, and keep the endpoints right without an agent.
//   - A lease is only deleted while a ready server has one.
//   - A lease is only written if this agent has deleted it, and its server is ready again.
package endpoints
