// Package monitoring renders the files with which Prometheus and Grafana monitor a cluster.
//
//	Files(cluster) ──▶ prometheus.yml   which masters and programs to scrape, through the masters' agents
//	                   hactl-alerts.yml alerts, each with the next command; the same for every cluster
//	                   hactl-board.json one board for all clusters that Prometheus knows
//
// Each series of a master has the labels cluster, master and program. PodFiles renders the same for the
// monitoring add-on. The package does no I/O.
package monitoring
