// Package event records what happened on a master and why, as one JSON object on each line of a
// file of limited size.
//
//	watchdog, bootstrap, membership ──Recorder──▶ /var/lib/hactl/events.jsonl (+ .1) ──Read──▶ hactl events
//
// A crash loses at most the line that was being written: reading skips an incomplete line, and
// the next write ends it. Several processes can append to the file.
package event
