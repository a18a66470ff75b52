package etcdadmin

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
)

// errNotOwn is returned if there is no snapshot through the socket, because this machine has no
// running member, or one of an older version.
var errNotOwn = errors.New("not this machine's member")

// ownID returns the ID of this machine's member, or "" if there is none.
func (a *Admin) ownID() string {
	if a.cfg.StateDir == "" {
		return ""
	}
	in, err := etcddata.ReadIntent(a.cfg.StateDir)
	if err != nil || in.State != etcddata.Used {
		return ""
	}
	return in.MemberID
}

// receiveOwn is like receive, but gets the snapshot from this machine's member through the
// socket. It appends the hash to the database, as etcd does.
func (s *Snapshot) receiveOwn(ctx context.Context, stateDir string, begin func(size int64) (io.Writer, error), progress func(done, total int64)) error {
	conn, err := (&net.Dialer{}).DialContext(ctx, "unix", etcddata.OwnSocket(stateDir))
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
