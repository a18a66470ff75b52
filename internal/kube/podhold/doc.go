// Package podhold keeps a pod from starting beside its successor when etcd's data has gone back in time.
//
// A kubelet that is shown a former pod starts it at once, while the present one, which the data no longer has, is
// still terminating. Kubernetes orders the two only through the API, which has forgotten one of them. So:
//
//	before an API server sees the data    Writes   each pod with a claim or a fixed name gets a RuntimeClass that does not exist
//	then each agent                       Waits    asks the kubelets what they run, and
//	                                      Release  gives the pod its own RuntimeClass back
//
// A kubelet starts nothing for a pod whose RuntimeClass it cannot find, and stops nothing either. The API does not
// let that field change, so both changes are made in etcd. A marker there names each held pod, and the node on which
// a master has last seen its successor.
//
// It holds no pod if any is encrypted in etcd or not stored as protobuf, nor one that a controller creates later.
package podhold
