// Package tally counts the members' hashes of their data as votes. It is pure, and used both by a
// member that checks itself and by commands that check from outside.
package tally
