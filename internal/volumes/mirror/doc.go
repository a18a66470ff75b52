// Package mirror keeps a point-in-time copy of a volume in a second directory, which restic then reads.
//
// A pass copies the files whose inode or change time differs from the index: as reflinks where the filesystem has them,
// and otherwise page by page, without the holes. Passes run beside the writers. If one finds no change, the copy is consistent. Otherwise the
// writers are paused for a last pass, which fails if anything has changed since the pause began.
//
// A pod controls the source, so nothing outside it is ever opened. Sockets, pipes and devices are left out, and hard links
// become separate files.
package mirror
