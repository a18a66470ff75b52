// Package etcdconn holds the agent's connections to etcd, which its parts share: one to each member,
// and one to the cluster that avoids this master's own member.
package etcdconn
