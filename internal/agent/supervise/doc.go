// Package supervise runs the parts of a process. A part is a Runner, which works in
// the caller's goroutine until ctx ends. What it means if it returns earlier:
//
//	ErrDone                      it has nothing to do; the others continue
//	ErrExit                      the process should exit; all parts stop, without an error
//	nil, another error, a panic  it has failed: it is reported, and restarted alone after a pause
//
// Only the failure of an Essential part ends the process. Parts start together, and stop in reverse
// order. A panic in a goroutine that a part has started still ends the process, unless that uses
// Call. For separate processes see units/child.
package supervise
