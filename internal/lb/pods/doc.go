// Package pods routes a node's connections to the kubernetes Service through the node's balancer. It is
// the unit hactl-pods (design/decisions/0032).
//
//	pod ─▶ 10.96.0.1:443 ─▶ mark, DNAT to an API server ─▶ NetworkPolicies ─▶ veth ─▶ relay ─▶ balancer
//	                               rules.go                                  link.go  relay.go
//
// A connection is addressed to an API server, as by kube-proxy, and forwarded like any other. Only its
// route differs: it leads to a network namespace of this process, which has the API servers' addresses.
//
// Guarantees:
//
//   - A network plugin sees what it sees without this package: the pod's address, an API server's address
//     and port, and a packet that is forwarded.
//   - If the plugin drops that packet, port 6443 is tried next, and then other servers (fallback.go).
//   - Nothing listens on the node's addresses. Only the node itself and the pods' range are diverted.
//   - nft flush ruleset leaves the rules alone, and the kernel removes them when the process ends. The
//     service proxy then decides again.
//   - While the balancer is down, connections go directly to an API server.
//   - Connections outlive a restart by systemd (fdstore.go). If the process stops or dies, they are reset.
//
// The same unit closes the built-in pod network (vxlan.go, design/decisions/0029):
//
//   - flannel's devices only get VXLAN from the nodes, on the cluster's interface. Only a ping that ends at the node is exempt.
//   - A node is admitted as soon as flannel can send to it. No node is refused while the filter is set up.
//   - Another path, as through a NAT, is admitted once a node has answered a ping on it (vxlan_paths.go).
//   - This table, too, outlasts a flush and ends with the process, so no stale list locks a new node out.
package pods
