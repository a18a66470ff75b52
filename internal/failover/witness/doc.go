// Package witness carries nodes' heartbeats, and the masters' questions about them, over mutual TLS.
//
//	POST /vouch       a node: its heartbeat
//	GET  /terms       a node, to a master: which witnesses it should name
//	GET  /quiet/NODE  a master: for how long the witness has not vouched for NODE
//
// A node presents its kubelet's certificate, and a master its API server's. Nothing here needs etcd or the API: a master
// refuses the nodes that its last list lacks, and nobody while it has no list.
package witness
