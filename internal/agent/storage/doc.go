// Package storage is the masters' part of package volumes. Every agent reads the volumes and the nodes' reports, for
// its status. The one whose etcd member leads also carries out what plan.go decides.
package storage
