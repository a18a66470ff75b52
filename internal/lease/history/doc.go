// Package history records the calls of a lease.Lock and their answers. test/history/linear judges
// such a history: it looks for an order in which a single lock could have given all these
// answers.
//
//	Elector ──▶ Recorder ──▶ etcdlock.Lock
//	               │ a line before each call, and one after it
//	               ▼
//	             a file, opened for appending; linear.Tail reads it, even while it grows
//
// A call without a second line was never answered, because its caller was killed. It may have
// taken effect, or may still do so. The times are those of the recorder's clock.
//
// It does not record watches, which may be late and decide nothing. If the file cannot be
// written, the calls go on.
package history
