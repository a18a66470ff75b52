// Package etcdlog passes etcd's log to slog, and calls hooks for the events that etcd reports nowhere
// else. It recognises them by their messages, which TestWhatWeRelyOnInEtcd checks.
package etcdlog
