package etcdcluster

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"go.etcd.io/etcd/server/v3/etcdserver"
)

// A backup is made on a master, usually from that master's own member. Through gRPC and TLS a
// snapshot takes several times the processor time on both sides, while clients wait for the
// same member. So a member also sends snapshots through a socket beside its files, to anybody
// who may read these: first the size in eight bytes, then the database.

// ownSocket returns the socket's path, in a folder that only the member's user can enter.
func ownSocket(stateDir string) string { return filepath.Join(stateDir, privateDir, "db") }

// serveDatabase sends snapshots through the socket until ctx ends.
func (m *Member) serveDatabase(ctx context.Context, server *etcdserver.EtcdServer) {
	path := ownSocket(m.cfg.StateDir)
	_ = os.Remove(path) // left by a member that was killed; this one has the folder's lock
	ln, err := net.Listen("unix", path)
	if err != nil {
		m.cfg.Logger.Warn("snapshots for this machine go through the network", "err", err)
		return
	}
	var all sync.WaitGroup
	defer all.Wait()
	defer context.AfterFunc(ctx, func() { _ = ln.Close() })()
	for {
		conn, err := ln.Accept()
		if err != nil {
			if ctx.Err() == nil {
				m.cfg.Logger.Warn("snapshots for this machine go through the network", "err", err)
				_ = ln.Close()
			}
			return
		}
		all.Go(func() {
			defer conn.Close()
			defer context.AfterFunc(ctx, func() { _ = conn.Close() })() // a client that has stopped reading must not delay the end
			if err := m.sendDatabase(conn, server); err != nil {
				m.cfg.Logger.Warn("a snapshot for this machine was not taken to its end", "err", err)
			}
		})
	}
}

// sendDatabase sends a snapshot, and holds off defragmentations meanwhile: one would lock the database
// and then wait for the reader. If one has begun, it sends nothing, and the client asks through the
// network, where another member answers.
func (m *Member) sendDatabase(conn net.Conn, server *etcdserver.EtcdServer) error {
	m.detour.snapshots.Add(1) // before the check, because a defragmentation does it the other way round
	defer m.detour.snapshots.Add(-1)
	if m.detour.busy.Load() {
		return nil
	}
	if err := conn.SetDeadline(time.Now().Add(snapshotTimeout)); err != nil {
		return err
	}
	snapshot := server.Backend().Snapshot()
	defer snapshot.Close()
	if _, err := conn.Write(binary.BigEndian.AppendUint64(nil, uint64(snapshot.Size()))); err != nil {
		return err
	}
	_, err := snapshot.WriteTo(conn)
	return err
}

// errNotOwn is returned if there is no snapshot through the socket, because this machine has no
// running member, or one of an older version.
var errNotOwn = errors.New("not this machine's member")

// ownID returns the ID of this machine's member, or "" if there is none.
func (a *Admin) ownID() string {
	if a.cfg.StateDir == "" {
		return ""
	}
	in, err := ReadIntent(a.cfg.StateDir)
	if err != nil || in.State != Used {
		return ""
	}
	return in.MemberID
}

// receiveOwn is like receive, but gets the snapshot from this machine's member through the
// socket. It appends the hash to the database, as etcd does.
func (s *Snapshot) receiveOwn(ctx context.Context, stateDir string, begin func(size int64) (io.Writer, error), progress func(done, total int64)) error {
	conn, err := (&net.Dialer{}).DialContext(ctx, "unix", ownSocket(stateDir))
	if err != nil {
		return errNotOwn
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	var head [8]byte
	if _, err := io.ReadFull(conn, head[:]); err != nil {
		return errNotOwn // the member is stopping, or being defragmented
	}
	size := int64(binary.BigEndian.Uint64(head[:]))
	total := size + sha256.Size
	w, err := begin(total)
	if err != nil {
		return err
	}
	h, buf := sha256.New(), make([]byte, ownBuffer)
	for s.Size < size {
		n, err := conn.Read(buf[:min(int64(len(buf)), size-s.Size)])
		h.Write(buf[:n])
		if _, err := w.Write(buf[:n]); err != nil {
			return err
		}
		s.Size += int64(n)
		if progress != nil {
			progress(s.Size, total)
		}
		if err != nil && s.Size < size {
			return fmt.Errorf("it ended after %d of %d bytes: %w", s.Size, size, errors.Join(context.Cause(ctx), err))
		}
	}
	sum := h.Sum(nil)
	if _, err := w.Write(sum); err != nil {
		return err
	}
	h.Write(sum)
	s.Size, s.SHA256, s.whole = total, hex.EncodeToString(sum), hex.EncodeToString(h.Sum(nil))
	if progress != nil {
		progress(total, total)
	}
	return nil
}

// ownBuffer is how much is read and hashed at a time.
const ownBuffer = 256 << 10
