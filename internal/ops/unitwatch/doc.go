// Package unitwatch tells a command that a unit for which it waits keeps failing, and when to give up.
//
// A supervisor restarts such a unit forever, and calls it active most of the time. So a Watcher counts the restarts
// since the wait began. It warns at the second. It gives up at the third if the program cannot be executed, and
// otherwise after a minute of failures in quick succession, unless the unit only lacks another server.
package unitwatch
