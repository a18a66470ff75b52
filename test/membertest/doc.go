// Package membertest runs hactl's own members in tests, with their intent, checks and additions: in
// the test's process, or in processes that can be killed and frozen. A package that uses it calls Main
// from its TestMain. For tests that only need some etcd, there is package etcdtest.
package membertest
