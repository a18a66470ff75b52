// Package rollout does one master's part of an upgrade when it is its turn.
//
//	healthy? ──▶ programs ──▶ restart ──▶ serves? takes a write? ──▶ done
//	                                           │ no
//	                                           ▼
//	                        the old programs, restart ──▶ failed, and why
//
// Each part can be repeated: if it is interrupted anywhere, it starts again and finds what is
// already done. The record in etcd says whose turn it is, and the restart itself waits for the
// cluster's restart lock. The caller provides functions for both.
package rollout
