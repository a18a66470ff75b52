// Package majority computes the size of a quorum.
package majority

// Of returns the smallest number that is more than half of n: 2 of 2 or 3, 3 of 4 or 5.
func Of(n int) int { return n/2 + 1 }

// Tolerates returns how many of n may fail while the rest is still a majority: 0 of 1 or 2, 1 of 3 or 4.
func Tolerates(n int) int { return max(0, n-Of(n)) }
