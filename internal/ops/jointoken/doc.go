// Package jointoken rotates, revokes and inspects the tokens with which machines join a running cluster.
//
//	control-plane join token   one per cluster, in etcd (pki/token) and in a file on each master   master.go
//	worker join tokens         any number, as Kubernetes' bootstrap tokens (kube/joining)          worker.go
//
// etcd is written before the file, so a command that fails leaves the old token valid everywhere.
package jointoken
