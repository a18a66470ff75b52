package backup

import "errors"

var (
	// ErrNotBackup is returned, wrapped, for something that is not a backup at all: an empty file,
	// or one of another kind.
	ErrNotBackup = errors.New("this is not a backup made by hactl")
	// ErrCut is returned, wrapped, for a backup whose end is missing.
	ErrCut = errors.New("the backup is truncated")
	// ErrDamaged is returned, wrapped, for a backup whose content has changed.
	ErrDamaged = errors.New("the backup is damaged")
	// ErrKey is returned, wrapped, if none of the keys opens the backup.
	ErrKey = errors.New("the backup was made for another key")
	// ErrNewer is returned, wrapped, for a backup in a newer format than this program supports.
	ErrNewer = errors.New("the backup was made by a newer hactl")
	// ErrNotFound is returned, wrapped, if a destination does not have the backup.
	ErrNotFound = errors.New("no such backup")
	// ErrFull is returned, wrapped, if a destination has no space for a backup.
	ErrFull = errors.New("no room")
	// ErrNotMounted is returned, wrapped, if a directory is not the one used before, probably because
	// its file system is not mounted.
	ErrNotMounted = errors.New("the directory is not the one that backups were kept in")
)
