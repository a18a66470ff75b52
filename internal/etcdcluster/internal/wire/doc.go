// Package wire has etcd's notations for IDs, URLs and ranges of keys, and a plain connection to a member.
package wire
