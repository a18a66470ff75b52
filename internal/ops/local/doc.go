// Package local reads what this machine is: its configuration (config.go), which master it is and how far it
// has come (self.go), and whether its disk is a copy (copy.go). guards.go refuses commands for which it is
// not ready. The package changes nothing.
package local
