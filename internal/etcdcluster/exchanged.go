package etcdcluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/mesh/clusterid"
	proc "github.com/hactl/hactl/internal/units/process"
)

// exchangeFile is beside the intent.
const exchangeFile = layout.EtcdExchangedName

// Exchange is the last time that a machine's data were replaced with others. A process that is older
// may still have the old ones in a cache, and does not notice: it only asks for later revisions.
type Exchange struct {
	At proc.Moment `json:"at"`
	// OtherHistory says that the new data do not continue the old ones.
	OtherHistory bool `json:"otherHistory,omitempty"`
}

// LastExchange returns false if the data have never been replaced.
func LastExchange(stateDir string) (e Exchange, ok bool) {
	ok = readJSON(stateDir, exchangeFile, &e)
	return e, ok
}

// noteExchange must follow the new intent: until that is written, the old cluster can be reached.
func noteExchange(stateDir string, otherHistory bool) error {
	now, err := proc.Now()
	if err != nil {
		return err
	}
	return writeJSON(stateDir, exchangeFile, Exchange{now, otherHistory})
}

// become makes in, the intent to join a cluster, this machine's. The cluster's generation is recorded
// with it, because the machine's certificate and its balancer depend on that before the member runs.
func (a *Admin) become(ctx context.Context, cfg Config, in Intent) error {
	g, err := a.generation(ctx)
	if err != nil {
		return err
	}
	old, err := ReadIntent(cfg.StateDir)
	was, diverged := err == nil && old.State != Pending, Diverged(cfg.StateDir) != ""
	later := g.Number > 1 && g.ClusterID == in.ClusterID
	if later {
		if err := g.announce(cfg.StateDir); err != nil {
			return err
		}
	}
	if err := in.write(cfg.StateDir); err != nil {
		return err
	}
	errs := []error{removeNote(cfg.StateDir, discardFile)} // or it would apply again if the old data were put back
	if was {
		errs = append(errs, noteExchange(cfg.StateDir, diverged || old.ClusterID != in.ClusterID))
	}
	if later {
		errs = append(errs, g.Save(cfg.StateDir))
	}
	return errors.Join(errs...)
}

// generation returns the generation of the members' cluster, or none if an alarm blocks all reads.
func (a *Admin) generation(ctx context.Context) (g Generation, err error) {
	ms, err := a.Members(ctx)
	if err != nil {
		return g, err
	}
	for _, m := range ms {
		if m.Unlisted || !m.Healthy() || m.Role == Learner {
			continue
		}
		err = a.call(ctx, m, func(ctx context.Context, conn *grpc.ClientConn) error {
			resp, err := etcdserverpb.NewKVClient(conn).Range(ctx, &etcdserverpb.RangeRequest{
				Key: []byte(generationPrefix), RangeEnd: []byte(clientv3.GetPrefixRangeEnd(generationPrefix)), Serializable: true,
			})
			if err == nil {
				g = latest(m.ClusterID, resp.GetKvs())
			}
			return err
		})
		if err == nil || sameError(err, rpctypes.ErrGRPCCorrupt) {
			return g, nil
		}
	}
	if err != nil {
		return g, fmt.Errorf("ask which generation of the cluster this is: %w", plainError(err))
	}
	return g, nil
}

// Pin returns what keeps a client in the cluster of the machine with this state directory.
func Pin(stateDir string) clusterid.Pin {
	return clusterid.Pin{ID: func() string {
		in, _ := ReadIntent(stateDir) // a spare has none
		return in.ClusterID
	}}
}

// admitCluster refuses a call that is meant for another generation of the cluster.
func (m *Member) admitCluster(ctx context.Context) error {
	s := m.server.Load()
	if s == nil {
		return nil
	}
	return clusterid.Admit(ctx, uint64(s.Cluster().ID()))
}

func writeJSON(stateDir, file string, v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(stateDir, file), append(text, '\n'), 0o600)
}

// readJSON returns false if there is no such file, or it is damaged.
func readJSON(stateDir, file string, into any) bool {
	text, err := os.ReadFile(filepath.Join(stateDir, file))
	return err == nil && json.Unmarshal(text, into) == nil
}
