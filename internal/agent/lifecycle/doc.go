// Package lifecycle has the parts that deal with the agent's own process: Notifier tells its supervisor
// that it is alive, and ConfigWatch has it restarted when the configuration changes.
package lifecycle
