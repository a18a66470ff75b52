// Package watchdogs is hactl watchdog: it asks the agent of this master, or those of all masters,
// for the state of their watchdogs, and pauses and resumes them. A question succeeds if one agent
// responds; an order must reach all.
package watchdogs
