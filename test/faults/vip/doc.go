// Package vip tests the virtual IP on masters that are network namespaces (-tags faults).
//
// Each master has a real etcd member, balancer and hactl-vip, as three processes of the test binary. They
// share a bridge with the test, which is the client, and the only API server. That server has no
// Kubernetes behind it, so the address cannot depend on any object or right (kube-vip/kube-vip#684).
package vip
