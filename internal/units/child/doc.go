// Package child is hactl's own supervisor. It manages units like systemd does on a real master,
// but needs neither root nor systemd. One supervisor process runs one master of `hactl dev`.
//
//	        control socket (HTTP, 0600)          notify socket (sd_notify)
//	                │                                   ▲
//	Client ──▶ Supervisor ──▶ unit: order ▶ start ▶ active ▶ end ▶ pause ▶ start …
//	                            │
//	                            └─▶ separate process group, dies with the supervisor
//
// It guarantees:
//
//   - A unit that should run is restarted whenever it exits, first after 100 ms, then with longer
//     pauses of up to 5 s. There is no limit to the number of restarts.
//   - Only the main process of a unit can send messages for it to the notify socket (systemd's
//     NotifyAccess=main). The supervisor checks the pid with the kernel's credentials. So a frozen
//     main process misses its watchdog, whatever its children send.
//   - After a missed watchdog, a stop that takes too long, or a forced restart, all processes of the
//     unit get SIGKILL. The next start waits until they are gone.
//   - If the supervisor dies, even by SIGKILL, the main processes die with it (parent-death
//     signal), and so do those of podmaster, which uses the same mechanism.
//   - Stopping all units takes a limited time: those that must stop before others stop first, the
//     rest at the same time, each within its StopTimeout plus 10 s.
//
// It does not support limits on memory or CPU, sandboxes, socket activation, a change of the main
// pid (MAINPID=), or keeping sockets for a restarted process (FDSTORE=).
package child
