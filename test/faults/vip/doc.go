// Package vip tests the virtual IP on masters that are network namespaces (-tags faults).
//
//	make faults                      the tests that only wait for an outcome, and so pass on a busy machine
//	HACTL_FAULT_LONG=1 make faults   all; the others need an etcd that never stalls for a second
//
// Each master has a real etcd member, balancer and hactl-vip, as three processes of the test binary. They
// share a bridge with the test, which is the client, and has an API server for each. There is no
// Kubernetes behind these, so the address cannot depend on any object or right (kube-vip/kube-vip#684).
package vip
