package etcdtest

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/hactl/hactl/test/testwait"
)

// Fill writes keys until etcd refuses all writes, leases and transactions because it is out of
// space. Options.Quota should be small.
func (c *Cluster) Fill(t *testing.T) {
	t.Helper()
	client, value := c.Client(), strings.Repeat("x", 1<<18)
	testwait.For(t, "the alarm NOSPACE", time.Minute, func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		_, err := client.Put(ctx, "full/"+time.Now().Format(time.RFC3339Nano), value)
		if errors.Is(err, rpctypes.ErrNoSpace) {
			alarms, err := client.AlarmList(ctx)
			if err == nil && len(alarms.Alarms) == 0 {
				err = errors.New("no alarm yet")
			}
			return err
		}
		return errors.Join(errors.New("there is space left"), err)
	})
}
