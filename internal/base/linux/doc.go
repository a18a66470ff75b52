// Package linux has the names of golang.org/x/sys/unix and syscall that only exist on Linux, so that
// hactl also compiles for macOS. On Linux each is the original. Elsewhere the calls fail with ENOSYS;
// the commands that need them refuse to start there.
//
// Names that macOS has too are taken from unix directly. test/macos reports those that belong here.
package linux
