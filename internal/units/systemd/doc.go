// Package systemd renders units.Units as hardened systemd units, and controls them.
//
//	units.Plan ──RenderPlan─▶ /etc/systemd/system/NAME.service, each with its Sandbox
//	units.Host ──Manager────▶ D-Bus ─▶ systemd: jobs, whose results are awaited
//
// The rendered units have these properties:
//
//   - They always restart after 100 ms, without a start limit (Restart=always). From systemd 254
//     on, the pauses increase up to half a second.
//   - They are ready only when they serve (Type=notify), and only the main process can report it.
//   - If the watchdog fires, the main process gets SIGKILL, and then the rest of its control group,
//     so that a frozen podmaster does not leave its child behind. ExecStopPost= runs in between;
//     podmaster's kills the rest itself.
//   - They only depend on each other when they start, so each keeps running while others restart.
//   - They see only the secrets that their command line names; the agent sees all. Only the API
//     server and the agent write logs.
//   - They have no capabilities, can write only to the given directories, and do not see other
//     processes. `systemd-analyze security` rates their exposure at 2.0 or less.
//
// Render neither installs nor enables the units. After= only affects units that start in the same
// transaction, so start them together, with a target.
package systemd
