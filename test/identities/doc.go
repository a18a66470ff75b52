// Package identities has the table behind "Who can do what" in docs/security.md: for each identity, what it must be
// able to do, and what it must be refused. A quick test compares the page with the table.
//
// A claim is proved in one of two ways. Run tries it against the API of a cluster that a test has made, as the
// end-to-end tests do; a refusal must then turn into a success under its mutant, so that it is refused
// for the right reason. Or the claim names tests elsewhere, for what needs more than the API.
package identities
