// Package access hands out credentials of a master for use on other machines: its kubeconfigs, new ones for
// people, and new read-only certificates for the dashboard and for Prometheus. It changes
// none of the master's files.
package access
