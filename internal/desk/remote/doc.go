// Package remote runs commands as root on other machines, with the system's ssh. So keys, agents, jump
// hosts and known hosts work as they do for the user.
//
//	Session ──one for each machine──▶ ssh, ControlMaster ──▶ sshd ──▶ sudo ──▶ sh ──▶ command
//
// login.go opens the shared connection, run.go runs a command over it, and script.go has all that a
// remote shell reads. route.go asks ssh for the jump host, and errors.go explains its failures.
// runner.go has the interface through which other packages run commands and hactl.
//
// Invariants:
//
//   - An argument reaches the command as it is, whatever it contains.
//   - sudo's password travels on standard input only, never reaches the command, and is tried once on a machine.
//   - Nothing is forwarded to a machine, whatever the user's configuration of ssh says, except by Forward.
//   - A connection ends with this process, however that ends. So does a command without Stdin, unless it Outlives that.
package remote
