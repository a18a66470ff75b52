// Package logs prints the logs of one machine's units: from the journal where systemd runs them,
// and from their files where hactl's own supervisor does. It does not read other machines' logs.
package logs
