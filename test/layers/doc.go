// Package layers checks how the code is organised, above all that imports point down the list of
// directories in ARCHITECTURE.md.
package layers
