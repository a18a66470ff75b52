// Package probe checks the health of backends.
//
// A Prober checks one backend regularly. A probe starts each interval, whether or not the last
// one was answered, so probes of the same backend may overlap. When a probe times out, any
// later probe that has waited half an interval fails with it. So a frozen backend is noticed
// after interval + timeout, and not after twice that time.
//
// If a Prober was itself delayed (its own timer fired late), it ignores the probes that were
// under way, because their times say nothing about the backend.
//
// The HTTPS check also asks TCP whether packets were lost, and whether the machine responds (Path).
package probe
