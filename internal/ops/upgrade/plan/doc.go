// Package plan lists the steps of an upgrade, and the problems that prevent it. It changes
// nothing.
//
//	Gather(ctx, Config) ─▶ Facts ─▶ New(facts, ignore) ─▶ table, JSON, exit code
//
// Gather asks the API servers, the agents and the new binaries, and judges nothing. New judges,
// and asks nobody. If something could not be found out, this is a problem, too.
package plan
