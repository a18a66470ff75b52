// Package macos tests that hactl compiles for macOS, where administrators run hactl apply.
package macos
