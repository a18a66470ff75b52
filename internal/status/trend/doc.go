// Package trend stores a master's metrics of the last week: the size and speed of its etcd member,
// and how its load balancer sees each API server.
//
//	agent ──Keep──▶ /var/lib/hactl/trends.json ──▶ dashboard
//
// There is one sample a minute for the last hours, and fewer for the time before. A sample does not
// contain metrics that were unknown, and there are no samples for times at which the agent did not
// run.
package trend
