// Package support collects what somebody needs to diagnose a cluster from outside: each master's
// agent provides its part, and `hactl support` packs all parts into one archive.
//
//	files, logs ──Scrubber──▶ Part (a tar, on each master) ──▶ Archive (CONTENTS.txt first)
//
// Secrets do not leave a master: everything that its key files contain is removed from all texts,
// and so is whatever looks like a key, a token or a password.
package support
