// Package api is the agent's API, for the other masters and the CLI.
//
//	CLI, other masters ──TLS 1.3, client certificate with O=hactl:masters──▶ ┐
//	root on this master ──────────────unix socket, 0600────────────────────▶ ├─▶ one mux
//	                                                                         ┘
//	GET /v1/node           this master: processes, balancer, certificates, gossip, watchdog, clock
//	GET /v1/etcd/holding   what this master has of etcd's data, whether or not its member runs
//	GET /v1/generation     which generation of the cluster this master is in
//	GET /v1/missing        how long nothing on other masters has answered this one
//	GET /v1/events         what happened on this master
//	GET /v1/time           this master's clock
//	GET /v1/watchdog       its watchdog; POST to /v1/watchdog/pause and /resume controls it
//	GET /livez /readyz /metrics
//
// Guarantees:
//
//   - Over the network, a client must first present a certificate of the etcd CA with the
//     organization hactl:masters. The CA alone is not enough, since it also signs certificates
//     that are only for etcd. The exception is the generation, which those clients could read in
//     etcd anyway.
//   - No client can keep a request open: reading, answering and idling are limited in time, and
//     headers, bodies and answers in size.
//   - Certificates are read again when their files change, so that a renewal needs no restart.
//
// The package gets its data from functions in its Config, and does not depend on a master's
// parts.
package api
