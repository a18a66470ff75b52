// Package upgrades follows the upgrade record in etcd, and starts hactl upgrade work when this master
// is next in the rollout order. The upgrade itself is in ops/upgrade.
package upgrades
