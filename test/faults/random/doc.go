// Command random causes two faults at a time in a cluster of three or five masters, again and again,
// while clients write and read, and checks the answers that these got.
//
//	make faults-random FOR=1h SEED=42 MASTERS=5
//
//	pair 7 of seed 42 ──▶ clients begin ──▶ strike ── strike ── heal ── heal ──▶ healthy ──▶ judge
//
// The masters are those of `hactl dev`, in separate network and process namespaces, which end with
// the command. All processes of one host have the same group. With it, the kernel recognises whose
// packets to drop, and the command whose processes to freeze.
//
// The faults are those of `hactl drill`, caused by the same code, and some that need a sandbox. These
// are checked: the API's history is that of a single store that has lost no acknowledged write, and a
// watch reports each write once and in order (internal/drill/history, as in a drill); no update that
// appends is applied or reported twice (test/history/once); a singleton never ran
// twice at the same time, and its tokens grew (test/history/terms); and everything is healthy again without
// help. Durations are printed, but not checked.
package main
