// Package collect asks every part of a cluster for its state, and makes a status.Report from the
// answers.
//
//	etcd members ── API servers ── balancers ── agents      each asked by itself, all at once
//	      └──────────────┴──────┬─────┴───────────┘
//	                        Collector ──▶ status.Report ──▶ status.Judge
//	                            └── this machine's sockets and files, where its agent is silent
//
// Guarantees:
//
//   - No part is needed to ask another: a report needs neither the local agent, nor a quorum of
//     etcd, nor an API server.
//   - No call takes longer than CallTimeout, and no report longer than Timeout: a part that hangs
//     counts as not answering, and does not delay the others. An overloaded machine waits five times
//     as long, and asks again if the overload began during the report.
//   - Every connection uses verified TLS. What could not be asked is reported as Unknown with the
//     reason, never omitted.
//
// It changes nothing. The agent's GET /v1/node uses the same code for what a machine knows about
// itself (Local, Gather).
package collect
