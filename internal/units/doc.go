// Package units describes supervised processes, and the interface of their supervisors. These
// are in subpackages: child runs the processes itself (for hactl dev), and systemd controls
// systemd's units over D-Bus (on real masters).
package units
