// Package history records what clients write and read while a cluster is lost and restored, and
// checks whether the answers were consistent.
//
//	clients   ── write ── read ── write ─ ✕ ✕ ✕ ✕ ── read ── write ──
//	the test  ──────── [ backup ] ──────── [ restore ] ──────────────
//
// Check lets porcupine look for an order of all calls, each between its beginning and its end, in
// which a single store that executes one call at a time would have given the same answers. It allows
// for two kinds of interruption:
//
//   - After a restore, the store has what it had at one moment of the backup: every write that was
//     acknowledged before the backup began, and none that began after it ended.
//   - After a recovery, the store has all writes up to some revision, including all that the surviving
//     master had.
//
// Revisions only grow, even across restores and recoveries. How long anything took does not matter.
package history
