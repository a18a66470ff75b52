// Package manifest reads Kubernetes objects from YAML and JSON, and remembers the file and line of each.
//
//	Read (files, directories, standard input) ─▶ documents ─▶ Lists flattened ─▶ checked ─▶ Set
//
// A text means what it means to kubectl, because the same libraries convert it: YAML 1.1, in which yes and off are
// booleans and 0644 is octal. A second parser only finds lines, repeated keys, and the size that aliases expand to.
// Where kubectl would drop part of a file silently, this package refuses: what is dropped here is pruned later.
//
// It knows no schemas and no scopes. The API server judges fields, and Object.Fault maps its verdict back to a line.
package manifest
