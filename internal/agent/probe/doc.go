// Package probe asks this master's processes, and the other masters' API servers, whether they work.
package probe
