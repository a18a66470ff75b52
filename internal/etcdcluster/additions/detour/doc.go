// Package detour lets another member answer a member's clients while its database is defragmented
// (ADR 19), or its disk is slow (ADR 52).
//
//	client ──▶ this member ──▶ another member
//
// A defragmentation locks the database for some seconds per gigabyte, and with it every read and the
// answer to every write, although Raft continues. A client that uses only this member, as an API
// server does (ADR 6), would hang for that time. So its calls are forwarded. They use the API
// servers' certificate, so this member first checks who may write what (package keyguard).
package detour
