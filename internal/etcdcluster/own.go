package etcdcluster

import (
	"context"
	"encoding/binary"
	"net"
	"os"
	"sync"
	"time"

	"go.etcd.io/etcd/server/v3/etcdserver"

	"github.com/hactl/hactl/internal/base/socketfile"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
)

// serveSocket lets answer send snapshots, or past changes, through the socket at path until ctx ends.
func (m *Member) serveSocket(ctx context.Context, path string, server *etcdserver.EtcdServer, answer func(net.Conn, *etcdserver.EtcdServer) error) {
	_ = os.Remove(path) // left by a member that was killed; this one has the directory's lock
	ln, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		m.cfg.Logger.Warn("backups on this machine go through the network", "socket", path, "err", err)
		return
	}
	var all sync.WaitGroup
	defer all.Wait()
	defer context.AfterFunc(ctx, func() { _ = ln.Close() })()
	for {
		conn, err := socketfile.Accept(ln)
		if err != nil {
			if ctx.Err() == nil {
				m.cfg.Logger.Warn("backups on this machine go through the network", "socket", path, "err", err)
				_ = ln.Close()
			}
			return
		}
		all.Go(func() {
			defer conn.Close()
			defer context.AfterFunc(ctx, func() { _ = conn.Close() })() // a client that has stopped reading must not delay the end
			// During a defragmentation nothing is sent. The client then asks through the network, where
			// another member answers.
			if err := m.detour.Snapshot(func() error { return answer(conn, server) }); err != nil {
				m.cfg.Logger.Warn("an answer to a backup on this machine was interrupted", "socket", path, "err", err)
			}
		})
	}
}

// sendDatabase sends the size of the database, and then a snapshot of it.
func sendDatabase(conn net.Conn, server *etcdserver.EtcdServer) error {
	if err := conn.SetDeadline(time.Now().Add(etcdadmin.SnapshotTimeout)); err != nil {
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
