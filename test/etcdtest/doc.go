// Package etcdtest runs real etcd clusters for tests: in the test's own process (Start), or
// with a process for each member, which can be killed and frozen (StartProcesses). Tests that only
// need a store share a member (Shared).
//
// Every member listens on its own loopback address, which is reserved while the test runs. So
// parallel tests, even of different processes, do not disturb each other. The member keeps its
// address after Stop, Kill and Restart.
//
// Unless Options.Fsync is set, the members do not sync their files, because a test has no power
// cuts, and a killed process does not lose what it has written.
package etcdtest
