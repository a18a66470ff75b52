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
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
)

// serveDatabase sends snapshots through the socket until ctx ends.
func (m *Member) serveDatabase(ctx context.Context, server *etcdserver.EtcdServer) {
	path := etcddata.OwnSocket(m.cfg.StateDir)
	_ = os.Remove(path) // left by a member that was killed; this one has the directory's lock
	ln, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		m.cfg.Logger.Warn("snapshots for this machine go through the network", "err", err)
		return
	}
	var all sync.WaitGroup
	defer all.Wait()
	defer context.AfterFunc(ctx, func() { _ = ln.Close() })()
	for {
		conn, err := socketfile.Accept(ln)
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
			// During a defragmentation nothing is sent. The client then asks through the network, where
			// another member answers.
			if err := m.detour.Snapshot(func() error { return sendDatabase(conn, server) }); err != nil {
				m.cfg.Logger.Warn("a snapshot for this machine was interrupted", "err", err)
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
