// Package keyguard lets only API servers write Kubernetes' keys (ADR 16). It decides by the name in
// the client's certificate and has no state, so it needs no users or roles in etcd.
package keyguard
