// Package keyguard lets only API servers write Kubernetes' keys (ADR 16), and keeps clients that only need
// leases away from everything else (ADR 48). It decides by the subject of the client's certificate and has
// no state, so it needs no users or roles in etcd.
package keyguard
