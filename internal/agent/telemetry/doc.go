// Package telemetry is the masters' share of the add-ons logging, monitoring and metrics. Every master does it;
// none leads.
//
//	logging      keeps the collectors' serving certificate in their Secret, and ships this master's logs
//	monitoring   keeps Prometheus' client certificate in its Secret
//	metrics      keeps metrics-server's serving certificate, and its CA, in its Secret
//
// It also caps the stores of the first two before they fill a node's disk (room.go).
//
// The Secrets are empty in the add-ons' manifests, which therefore are the same on every master, and
// are deleted with them. None of the certificates is from etcd's CA. While the add-ons are disabled, this
// package only reads its own etcd member.
package telemetry
