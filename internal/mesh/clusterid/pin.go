package clusterid

import (
	"context"
	"strconv"
	"strings"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// header is the gRPC metadata with the ID of the cluster that a call is meant for.
const header = "hactl-cluster-id"

const foreignText = "hactl: this etcd member is in another generation of the cluster"

// foreign has the code that makes clients try another member.
func foreign(is, want string) error {
	return status.Errorf(codes.Unavailable, "%s: %s, not %s", foreignText, is, want)
}

// Admit returns an error if the incoming call is meant for another cluster than own.
func Admit(ctx context.Context, own uint64) error {
	want := metadata.ValueFromIncomingContext(ctx, header)
	if is := strconv.FormatUint(own, 16); len(want) > 0 && want[0] != is {
		return foreign(is, want[0])
	}
	return nil
}

// Pin ties a client to one cluster. hactl's members refuse its calls if they are in another one. Other
// members execute them, but the client gets an error instead of their answer.
type Pin struct {
	// ID returns the cluster's ID, for each call; "": any.
	ID func() string
	// Answered, if not nil, is told the ID in each answer that the client gets, and Refused of each
	// answer from another cluster.
	Answered func(id string)
	Refused  func()
}

// DialOptions returns the options for the client's connections.
func (p Pin) DialOptions() []grpc.DialOption {
	return []grpc.DialOption{grpc.WithChainUnaryInterceptor(p.call), grpc.WithChainStreamInterceptor(p.stream)}
}

func (p Pin) call(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	return p.check(reply, invoke(p.address(ctx), method, req, reply, cc, opts...))
}

func (p Pin) stream(
	ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	s, err := open(p.address(ctx), desc, cc, method, opts...)
	if err != nil {
		return nil, err
	}
	return pinnedStream{s, p}, nil
}

type pinnedStream struct {
	grpc.ClientStream
	pin Pin
}

func (s pinnedStream) RecvMsg(m any) error { return s.pin.check(m, s.ClientStream.RecvMsg(m)) }

func (p Pin) address(ctx context.Context) context.Context {
	if id := p.ID(); id != "" {
		return metadata.AppendToOutgoingContext(ctx, header, id)
	}
	return ctx
}

// check returns the error of a call, or one of its own if the reply is from another cluster.
func (p Pin) check(reply any, err error) error {
	answer, ok := reply.(interface {
		GetHeader() *etcdserverpb.ResponseHeader
	})
	if err == nil && ok && answer.GetHeader().GetClusterId() != 0 {
		is := strconv.FormatUint(answer.GetHeader().GetClusterId(), 16)
		if want := p.ID(); want != "" && want != is {
			err = foreign(is, want)
		} else if p.Answered != nil {
			p.Answered(is)
		}
	}
	if err != nil && p.Refused != nil && strings.HasPrefix(status.Convert(err).Message(), foreignText) {
		p.Refused()
	}
	return err
}
