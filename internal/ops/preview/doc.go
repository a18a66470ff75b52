// Package preview shows what bootstrap would make of a cluster.yaml: whether it is usable, and the unit
// files that follow from it. It installs nothing and asks no other machine.
package preview
