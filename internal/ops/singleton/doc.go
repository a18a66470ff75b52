// Package singleton lists, moves, pauses, resumes and removes singletons: what podmaster runs on one
// machine at a time. It writes an order into the singleton's record in etcd (see lease/etcdlock) and
// waits until the podmasters have carried it out; it never starts or stops a process itself.
package singleton
