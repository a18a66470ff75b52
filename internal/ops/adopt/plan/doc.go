// Package plan decides whether hactl can take over a kubeadm cluster, and with which configuration.
//
//	Facts ──Make──▶ cluster.yaml + what users will notice + why it is refused
//
// The source is the static pods of all masters, and not kubeadm's configuration. The
// configuration keeps their behaviour wherever hactl's defaults are stricter (flags.go). Whatever is
// neither kept nor known to be harmless is a refusal.
//
// The package is pure. Package adopt collects the facts, and changes the machines.
package plan
