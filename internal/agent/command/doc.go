// Package command runs hactl commands for the agent, as separate processes at low priority. It learns
// their results from the exit code and from JSON, never from messages.
package command
