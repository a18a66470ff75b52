// Package inject is the one way in which tests replace a value in hactl's running programs:
//
//	HACTL_TEST_INJECT=NAME=VALUE,NAME=VALUE
//
// It is no interface for users, and may change in any release. The supervisor of hactl dev passes the
// variable on to its units; on the lab's hosts, systemd does.
package inject

import (
	"os"
	"strconv"
	"strings"
	"time"
)

// Variable is the environment variable with the values.
const Variable = "HACTL_TEST_INJECT"

// Value returns what a test has injected under that name, or "".
func Value(name string) string {
	for pair := range strings.SplitSeq(os.Getenv(Variable), ",") {
		if value, ok := strings.CutPrefix(pair, name+"="); ok {
			return value
		}
	}
	return ""
}

// Timer returns d, divided by the value of "timers" if a test has injected one. It is for the period of a
// chore, and for a long wait before hactl acts. It is not for a lease, a time limit, or anything else that a
// slow machine could exceed.
func Timer(d time.Duration) time.Duration {
	factor, err := strconv.ParseUint(Value("timers"), 10, 8)
	if err != nil || factor == 0 {
		return d
	}
	return d / time.Duration(factor)
}
