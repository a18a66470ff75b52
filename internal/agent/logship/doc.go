// Package logship sends a master's journal and audit log to the collectors of the logging add-on. A
// master need not be a node, so no pod can read them (design/decisions/0031).
//
//	journalctl ─┐
//	            ├─▶ Shipper ──OTLP, mutual TLS──▶ any collector ──▶ the store
//	audit log ──┘      └─▶ positions, in a file
//
// The logs themselves are the only buffer. A position advances when the store has accepted the lines
// before it, so an outage loses only what the journal or the API server deletes in the meantime.
// After a crash, the lines since the positions were last saved are sent again.
package logship
