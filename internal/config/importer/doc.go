// Package importer makes one cluster.yaml of the configuration files of kubeadm, HAProxy and keepalived,
// and says what it left out and what is still missing. It takes over no data and no keys.
package importer
