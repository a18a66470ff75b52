// Package stream is the continuous backup: it copies every change in etcd to one destination, within seconds.
//
//	this master's member ──watch──▶ draft ──each second──▶ queue ──▶ destination (package chain)
//
// Every master runs a Writer for each destination. One holds the destination's lock and writes, and the others
// note the time of each revision, so that they can take over. A directory on a master's own disk has its own lock.
//
// Invariants:
//
//   - The destination alone says where its chain ends. A writer continues there, once etcd has shown the same
//     content for that revision. So nothing depends on the lock, or on the records in etcd.
//   - A writer that cannot continue begins a new chain, records why, and makes the full backup which that needs.
//   - If etcd's history is not the stored one, as after a return to disk images, the backups get a new ID.
//   - Heartbeats are stored, too, but they wait for a minute, or for another change.
//   - While a destination is down, the queue is limited. Beyond that, etcd's own history is the buffer.
//   - That history is read in pages, and slowly (catchup.go). A watch that is far behind would stall etcd.
//
// Start reading at Writer.Run, and then term.go.
package stream
