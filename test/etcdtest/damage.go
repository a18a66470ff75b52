package etcdtest

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/storage/datadir"

	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// Rot changes the value of key in the database file of a running member, as a bad disk would. client
// must use only that member. from must occur nowhere else in the file, and be as long as to.
func Rot(tb testing.TB, client *clientv3.Client, dataDir, key, from, to string) {
	tb.Helper()
	file := must.Get(os.OpenFile(datadir.ToBackendFileName(dataDir), os.O_WRONLY, 0))(tb)
	defer file.Close()
	testwait.For(tb, "the damage to show", 2*time.Minute, func() error {
		ctx, cancel := context.WithTimeout(tb.Context(), 10*time.Second)
		defer cancel()
		if _, err := client.Get(ctx, key); err != nil { // it has applied the value
			return err
		}
		// Hash commits, so that no older copy of a page is still on its way to the file.
		if _, err := etcdserverpb.NewMaintenanceClient(client.ActiveConnection()).Hash(ctx, &etcdserverpb.HashRequest{}); err != nil {
			return err
		}
		data, err := os.ReadFile(file.Name())
		for err == nil && bytes.Contains(data, []byte(from)) {
			at := bytes.Index(data, []byte(from))
			copy(data[at:], to)
			_, err = file.WriteAt([]byte(to), int64(at))
		}
		if err == nil {
			_, err = client.Put(ctx, key+"/next", "") // until the next write, reads use a cache
		}
		if err != nil {
			return err
		}
		got, err := client.Get(ctx, key)
		if err == nil && (len(got.Kvs) != 1 || string(got.Kvs[0].Value) != to) {
			err = fmt.Errorf("it has %v", got.Kvs)
		}
		return err
	})
}

// Raise raises an alarm that names the member with this ID, which need not exist.
func Raise(tb testing.TB, client *clientv3.Client, kind etcdserverpb.AlarmType, id uint64) {
	tb.Helper()
	testwait.For(tb, "the alarm", 2*time.Minute, func() error {
		ctx, cancel := context.WithTimeout(tb.Context(), 10*time.Second)
		defer cancel()
		_, err := etcdserverpb.NewMaintenanceClient(client.ActiveConnection()).Alarm(ctx,
			&etcdserverpb.AlarmRequest{Action: etcdserverpb.AlarmRequest_ACTIVATE, MemberID: id, Alarm: kind})
		return err
	})
}
