// Package netcheck proves that pods on this node can use the cluster's network, or names the likely
// reason why they cannot.
//
//	static pod (pause) ◀── hactl opens sockets in its network namespace
//	   ├──▶ a CoreDNS pod on another node   UDP, TCP, full-size packets; every address family
//	   ├──▶ the DNS Service                 UDP, TCP
//	   └──▶ kubernetes.default, by name     TCP
//
// The pod is started by the kubelet like any other, but needs no right in the API and no image that
// a node does not have. CoreDNS is the other end, because it answers on both protocols and is
// spread over the nodes.
//
// It checks one pair of nodes, not all of them, and of NetworkPolicies only that their pod is ready.
package netcheck
