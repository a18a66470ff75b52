// Package session conducts drills from the administrator's side: it checks that the cluster can take a
// failure, asks, orders the failure from an agent while clients work, has it repaired, and writes the
// report. Package drill has the failures, the clients and the agent's side.
package session
