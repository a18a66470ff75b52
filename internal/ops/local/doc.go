// Package local reads what this machine is: its configuration (config.go), which master it is and how far it
// has come (self.go), whether its disk is a copy (copy.go), and where it has Kubernetes' binaries (kubedir.go).
// guards.go refuses commands for which it is not ready. The package changes nothing.
package local
