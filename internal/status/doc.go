// Package status judges the state of a cluster: its health, with its reasons.
//
//	facts (collect, api) ──▶ Report ──▶ Judge ──▶ verdict + reasons ──▶ table, wide, json, yaml
//
// The package has the types, the rules and the output formats. It asks nothing itself:
// internal/status/collect fills a Report, Judge is a pure function of it, and Render writes it. So every
// rule can be tested without a cluster.
//
// Guarantees:
//
//   - What could not be asked is Unknown, with the reason, and unknown never counts as healthy.
//   - Every reason names its object and, where there is one, the next command.
//
// The JSON and YAML formats are a contract (docs/reference/status.md), with golden files in testdata.
// Fields are added, never renamed.
package status
