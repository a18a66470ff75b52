// Package repeat proposes a write again that was lost with a leader, provided that it cannot take
// effect twice (ADR 18). Otherwise its client would get an error after seven seconds.
//
// An update that requires a key's revision is safe to repeat as it is. A write that creates a key is
// proposed behind a fence, which is moved before the repetition, so that the first proposal has no
// effect if it still arrives. Other writes are not repeated, except for the grant of a lease.
package repeat
