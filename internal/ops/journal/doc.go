// Package journal is the file in which the commands that change a master record their steps, and the units
// that still run with old files. Only one command at a time can have it open.
//
// Every step notices by itself whether its work is done, so a command that continues runs all of them again.
// The journal only decides which command may follow an interrupted one, and which restore continues.
package journal
