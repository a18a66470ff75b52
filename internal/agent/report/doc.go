// Package report builds what the agent's API shows of this master: its status, its dashboard, its
// processes' metrics, and its part of a support bundle. It knows the other parts only as functions.
package report
