// Package supervise runs the parts of a process: a Group starts them in order and stops them in
// reverse.
//
//	start   a ──▶ b ──▶ c        each waits until the one before it is ready
//	stop    a ◀── b ◀── c        each has its own time limit; the error names those that exceed it
//
// A part is a function run(ctx) error that works in the caller's goroutine and returns when ctx
// ends. For separate processes see units/child.
package supervise
