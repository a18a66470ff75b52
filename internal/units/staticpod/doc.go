// Package staticpod runs a program as a static pod of this machine's kubelet, in a way that it can still
// be started, stopped and killed like any process (design/decisions/0041).
//
//	systemd or podmaster ──▶ wrapper ───manifest──▶ kubelet ──▶ container: entry ──exec──▶ program
//	                          (Run)  ◀───── asks to start ───────────────── (Enter)           │
//	                            └────────── a pipe; closing it sends SIGKILL ─────────────────┘
//
// The wrapper takes the program's place in its unit. It ends when the program does, and the kernel kills
// the program when the wrapper ends. Host shows the pod's process as the unit's. Attendant is
// podmaster's part.
//
// Guarantees, which need neither the kubelet nor the container runtime:
//
//   - The program runs only while its wrapper lives. A manifest that was left behind starts nothing.
//   - It runs at most once for each wrapper, and only with that one's command line.
//   - The files that the wrapper's sandbox hides are hidden from the pod.
//
// The package pulls no image and does not configure the kubelet.
package staticpod
