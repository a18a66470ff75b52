// Package etcdconf describes one master's etcd member: its directories, addresses, certificates and
// settings. The member runs with a Config, and whoever replaces its data takes the same one.
package etcdconf
