// Package layers has one test: imports point down the list of directories in ARCHITECTURE.md.
package layers
