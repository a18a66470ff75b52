// Package chain stores the changes between full backups, and reads them back.
//
//	DESTINATION/CLUSTER-ID-TIME-r100.tar.zst.age     a full backup: the base
//	DESTINATION/changes-ID/…0140-91-TIME.zst.age     a piece: revisions 91 to 140
//	                       …0177-141-TIME.zst.age    the next one, which has the digest of revision 140
//
// etcd numbers its revisions without gaps, so the names alone tell which pieces lead from a base to a
// revision. Any full backup with the same ID is a base. Start reading at Open.
//
// Guarantees:
//
//   - Read yields each revision once, whole and in order, or fails. It notices a piece that is missing in the
//     middle, damaged, renamed, of another cluster, or of another history of the same cluster.
//   - Pieces may overlap, as they do if two masters write at the same time, but they must agree.
//   - Memory grows with the number of pieces after the base, by a name each, but not with their content.
//
// Pieces that are missing at the end look like changes that were never made. Package stream writes pieces,
// and etcdrestore applies their revisions to a database.
package chain
