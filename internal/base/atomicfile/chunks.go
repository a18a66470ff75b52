package atomicfile

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/linux"
)

// The kernel keeps most of a large file in memory, and writes it all at once at the end. The writers
// below send it to the disk while more data arrive.

// pacedChunk is how much a PacedWriter sends to the disk at a time. Two chunks can be on their way, so
// an fsync of another process waits for at most twice as much.
const pacedChunk = 256 << 10

// PacedWriter writes a large file in such small chunks that it hardly delays etcd's small writes, for
// which clients wait.
type PacedWriter struct {
	file     *os.File
	end      int64 // of the file
	unsent   int64 // the data from here to end have not been sent to the disk yet
	lastSent int64 // the data from here to unsent were the last chunk that was sent
	lost     error // some data did not reach the disk
}

// NewPacedWriter returns a writer to f, which must be empty. The caller must sync f at the end.
func NewPacedWriter(f *os.File) *PacedWriter { return &PacedWriter{file: f} }

func (w *PacedWriter) Write(p []byte) (done int, err error) {
	for err = w.lost; len(p) > 0 && err == nil; {
		var n int
		n, err = w.file.Write(p[:min(len(p), pacedChunk)])
		done, w.end, p = done+n, w.end+int64(n), p[n:]
		if err == nil && w.end-w.unsent >= pacedChunk {
			err = w.send()
		}
	}
	return done, err
}

// send starts to write the data since the last chunk to the disk, and waits until the last chunk is
// written. So the caller can prepare the next data while the disk works. The kernel reports lost data
// only once, so the caller's sync would not notice them any more.
func (w *PacedWriter) send() error {
	fd := int(w.file.Fd())
	err := linux.SyncFileRange(fd, w.unsent, w.end-w.unsent, linux.SYNC_FILE_RANGE_WRITE)
	if w.lastSent < w.unsent { // a length of 0 would mean the whole file
		err = errors.Join(err, linux.SyncFileRange(fd, w.lastSent, w.unsent-w.lastSent, linux.SYNC_FILE_RANGE_WAIT_BEFORE))
	}
	w.lastSent, w.unsent = w.unsent, w.end
	if lostData(err) {
		w.lost = &os.PathError{Op: "write", Path: w.file.Name(), Err: err}
	}
	return w.lost
}

// lostData reports whether an error of SyncFileRange means that data did not reach the disk. Others
// mean that the file system does not support the call.
func lostData(err error) bool {
	return errors.Is(err, unix.EIO) || errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT)
}

// syncStep is how much a FastWriter writes, at least, before it syncs the file again.
const syncStep = 32 << 20

// FastWriter writes a large file that is more urgent than what other processes write. It syncs the file
// again and again in the background, so that little is left to do at the end.
type FastWriter struct {
	file     *os.File
	unsynced int64
	synced   chan error // the result of the last sync; empty while one is in progress
}

// NewFastWriter returns a writer to f. The caller must call Sync at the end, even after an error.
func NewFastWriter(f *os.File) *FastWriter {
	w := &FastWriter{file: f, synced: make(chan error, 1)}
	w.synced <- nil
	return w
}

func (w *FastWriter) Write(p []byte) (int, error) {
	n, err := w.file.Write(p)
	w.unsynced += int64(n)
	if err != nil || w.unsynced < syncStep {
		return n, err
	}
	select {
	case err = <-w.synced:
		if err != nil {
			w.synced <- err // for Sync
			return n, err
		}
		w.unsynced = 0
		go func() { w.synced <- w.file.Sync() }()
	default:
	}
	return n, nil
}

// Sync returns when all data is on the disk, or an error if some was lost.
func (w *FastWriter) Sync() error {
	err := <-w.synced
	if err == nil {
		err = w.file.Sync()
	}
	w.synced <- err
	return err
}
