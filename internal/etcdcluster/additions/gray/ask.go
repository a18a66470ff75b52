package gray

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"sync"
	"time"

	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"
	"google.golang.org/grpc"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
)

// A question and its report travel as JSON in the metadata of a health check at the client port, because etcd's
// peer port cannot be extended. A member of an earlier release sends no report, and so confirms nothing.
const mark = "hactl-gray"

// question asks for a report. Members of different releases exchange it.
type question struct {
	Cluster uint64 `json:"cluster"`
	Leader  uint64 `json:"leader,omitempty"` // who may be deposed; 0: nobody, so only the disk is of interest
	Depose  bool   `json:"depose,omitempty"` // the verdict is given
}

// Unary is the interceptor that answers questions.
func (j *Judge) Unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	run := j.running.Load()
	if run == nil || info.FullMethod != grpc_health_v1.Health_Check_FullMethodName {
		return handler(ctx, req)
	}
	var q question
	md, _ := metadata.FromIncomingContext(ctx)
	if decode(md, &q) && q.Cluster == uint64(run.server.Cluster().ID()) {
		if err := grpc.SetHeader(ctx, encode(run.answer(ctx, q))); err != nil {
			return nil, err
		}
	}
	return handler(ctx, req)
}

// hear asks the other voters about a suspect, and reports whether a healthy majority confirms its fault. If q
// names a leader, that majority is told to depose it.
func (j *judge) hear(ctx context.Context, s suspect, q question) bool {
	var calls sync.WaitGroup
	defer calls.Wait()
	ctx, cancel := context.WithTimeout(ctx, time.Second+2*j.Config.Election)
	defer cancel()
	q.Cluster = uint64(j.server.Cluster().ID())
	members := j.voters()
	var voters []uint64
	ask := map[uint64]func(question) report{}
	arrived := make(chan report, len(members))
	for _, m := range members {
		id := uint64(m.ID)
		voters = append(voters, id)
		if id != s.member {
			asks := j.connect(ctx, m)
			ask[id] = asks
			calls.Go(func() { arrived <- asks(q) })
		}
	}
	reports := map[uint64]report{}
	var healthy []uint64
	for n := 0; n < len(ask) && healthy == nil; n++ { // a voter that is down holds up no verdict
		r := <-arrived
		reports[r.Member] = r
		healthy = s.verdict(voters, reports)
	}
	if healthy != nil && q.Leader != 0 {
		j.logVerdict(s)
		var orders sync.WaitGroup
		for _, id := range healthy {
			orders.Go(func() { ask[id](question{Cluster: q.Cluster, Leader: q.Leader, Depose: true}) })
		}
		orders.Wait()
		if !j.Config.Uses(config.GrayFailover) && j.server.Lead() == q.Leader { // Raft would also ask a new leader
			_ = j.server.MoveLeader(ctx, q.Leader, healthy[0]) // after a failure, there is another verdict
		}
	}
	return healthy != nil
}

// connect returns a function that asks m, until ctx ends. Any failure gives an empty report.
func (j *judge) connect(ctx context.Context, m *membership.Member) func(question) report {
	if uint64(m.ID) == j.self {
		return func(q question) report { return j.answer(ctx, q) }
	}
	var conf *tls.Config
	if j.Config.ClientTLS.Cert != "" {
		conf, _ = j.Config.ClientTLS.Info().ClientConfig() // without it, Dial fails
	}
	conn, err := wire.Dial(wire.FirstURL(m.ClientURLs), conf)
	if err != nil {
		return func(question) report { return report{} }
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	return func(q question) (r report) {
		var header metadata.MD
		_, err := grpc_health_v1.NewHealthClient(conn).Check(metadata.NewOutgoingContext(ctx, encode(q)), &grpc_health_v1.HealthCheckRequest{}, grpc.Header(&header))
		if err != nil || !decode(header, &r) {
			return report{}
		}
		return r
	}
}

func encode(message any) metadata.MD {
	text, _ := json.Marshal(message) // it has only numbers and booleans
	return metadata.Pairs(mark, string(text))
}

func decode(md metadata.MD, message any) bool {
	texts := md.Get(mark)
	return len(texts) == 1 && json.Unmarshal([]byte(texts[0]), message) == nil
}
