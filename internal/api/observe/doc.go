// Package observe looks at a whole cluster from one machine: its status, its events, the dashboard's
// page and the support bundle. It connects the packages below status, which know no network API, to
// the masters' agents, and reads the files of this machine's masters if their agents are down. It
// changes nothing.
package observe
