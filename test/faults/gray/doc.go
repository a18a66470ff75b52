// Package gray tests real etcd members and a balancer under faults that stop nothing: a slow disk, lost packets, and
// a link that goes down and up. It needs strace and nft, and runs in a network namespace of its own.
package gray
