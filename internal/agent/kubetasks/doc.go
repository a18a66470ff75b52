// Package kubetasks has the agent's parts that work with Kubernetes' API.
//
//	Bindings     maintains the role bindings that nodes and administrators need
//	Nodes        publishes the nodes' configuration, labels them, and deletes those that have left
//	Security     keeps the admission policy for the ConfigMaps that machines follow
//	TunnelNodes  lists the nodes whose tunnels this master accepts
//	Approver     approves kubelets' serving certificates
//	StartCheck   names the webhook that keeps this master's API server from starting
//	ServiceCheck finds webhooks and aggregated APIs that this master cannot reach
//	CacheCheck   compares the API server's cache with etcd
//	CacheReset   restarts the API server after etcd's data was replaced
//	HeldPods     lets pods start after that, once no other pod runs in their place
//
// IngressAddresses publishes where the built-in ingress serves.
//
// Troubles collects what the cluster's own contents keep them from doing, for hactl status.
package kubetasks
