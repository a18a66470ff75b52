// Package relay passes the calls of etcd's clients on to another member. No error leaves it that
// would make a client repeat a write that the member may have applied (AfterSending).
package relay

import (
	"context"
	"errors"
	"io"
	"math"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/encoding"
	encodingproto "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// Options are for connections to a member.
func Options(creds credentials.TransportCredentials) []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithTransportCredentials(creds),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32), grpc.MaxCallSendMsgSize(math.MaxInt32)),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 2 * time.Second}),
	}
}

// Context returns the context for passing on a call that has ctx, with the client's metadata.
func Context(ctx context.Context, more ...string) context.Context {
	md, _ := metadata.FromIncomingContext(ctx)
	return metadata.NewOutgoingContext(ctx, metadata.Join(md, metadata.Pairs(more...)))
}

// Call passes a call on. ctx is from Context.
func Call(ctx context.Context, to *grpc.ClientConn, method string, req any) (any, error) {
	_, answer, err := messagesOf(method)
	if err != nil {
		return nil, err
	}
	resp := answer.New().Interface()
	if err := to.Invoke(ctx, method, linearizable(req), resp); err != nil {
		return nil, AfterSending(err)
	}
	return resp, nil
}

// linearizable changes a read that a member may answer from old data. The other member may be
// behind the one that answered before, and the client must not see older data than it has.
func linearizable(req any) any {
	r, ok := req.(*etcdserverpb.RangeRequest)
	if !ok || !r.Serializable {
		return req
	}
	r = proto.CloneOf(r)
	r.Serializable = false
	return r
}

// Stream passes a stream on, or a call that is served as a stream. ctx is from Context.
func Stream(ctx context.Context, ss grpc.ServerStream, to *grpc.ClientConn, method string) error {
	question, answer, err := messagesOf(method)
	if err != nil {
		return err
	}
	return stream(ctx, ss, to, method, question, func() any { return answer.New().Interface() })
}

// StreamRaw is Stream for a server with RawCodec.
func StreamRaw(ctx context.Context, ss grpc.ServerStream, to *grpc.ClientConn, method string) error {
	question, _, err := messagesOf(method)
	if err != nil {
		return err
	}
	return stream(ctx, ss, to, method, question, func() any { return new(mem.BufferSlice) }, grpc.ForceCodecV2(RawCodec{}))
}

// RawCodec is a codec that passes answers on as they came. A list can be hundreds of megabytes,
// and its copies in other forms would be several times that.
type RawCodec struct{}

// Name implements encoding.CodecV2.
func (RawCodec) Name() string { return encodingproto.Name }

// Marshal implements encoding.CodecV2.
func (RawCodec) Marshal(v any) (mem.BufferSlice, error) {
	if raw, ok := v.(*mem.BufferSlice); ok {
		return *raw, nil // whoever sends it frees it
	}
	return encoding.GetCodecV2(encodingproto.Name).Marshal(v)
}

// Unmarshal implements encoding.CodecV2.
func (RawCodec) Unmarshal(data mem.BufferSlice, v any) error {
	if raw, ok := v.(*mem.BufferSlice); ok {
		data.Ref()
		*raw = data
		return nil
	}
	return encoding.GetCodecV2(encodingproto.Name).Unmarshal(data, v)
}

func stream(ctx context.Context, ss grpc.ServerStream, to *grpc.ClientConn, method string,
	question protoreflect.MessageType, answer func() any, options ...grpc.CallOption) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	cs, err := to.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method, options...)
	if err != nil {
		return ErrNotSent // the request itself is only sent below
	}
	go func() { // this goroutine ends with ss
		for {
			q := question.New().Interface()
			if err := ss.RecvMsg(q); err != nil {
				_ = cs.CloseSend()
				return
			}
			if cs.SendMsg(linearizable(q)) != nil {
				return // the other side's error is what RecvMsg returns
			}
		}
	}()
	for {
		a := answer()
		switch err := cs.RecvMsg(a); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return AfterSending(err)
		}
		if err := ss.SendMsg(a); err != nil {
			return AfterSending(err)
		}
	}
}

// messagesOf returns the types of a method's request and response.
func messagesOf(method string) (question, answer protoreflect.MessageType, err error) {
	name := protoreflect.FullName(strings.ReplaceAll(strings.TrimPrefix(method, "/"), "/", "."))
	found, err := protoregistry.GlobalFiles.FindDescriptorByName(name)
	if err != nil {
		return nil, nil, status.Errorf(codes.Unimplemented, "hactl: %s: %v", method, err)
	}
	d, ok := found.(protoreflect.MethodDescriptor)
	if !ok {
		return nil, nil, status.Errorf(codes.Unimplemented, "hactl: %s is no method", method)
	}
	if question, err = protoregistry.GlobalTypes.FindMessageByName(d.Input().FullName()); err != nil {
		return nil, nil, status.Errorf(codes.Unimplemented, "hactl: %s: %v", method, err)
	}
	if answer, err = protoregistry.GlobalTypes.FindMessageByName(d.Output().FullName()); err != nil {
		return nil, nil, status.Errorf(codes.Unimplemented, "hactl: %s: %v", method, err)
	}
	return question, answer, nil
}

// EndWith ends each stream when ctx ends, and tells its client to go to another member. Without
// it an open watch would delay the closing of the server for seconds.
func EndWith(ctx context.Context) grpc.StreamServerInterceptor {
	return func(srv any, ss grpc.ServerStream, _ *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
		sctx, cancel := context.WithCancel(ss.Context())
		defer cancel()
		defer context.AfterFunc(ctx, cancel)()
		err := handler(srv, &endingStream{ServerStream: ss, ctx: sctx})
		if ctx.Err() != nil {
			return rpctypes.ErrGRPCStopped // "unavailable"; otherwise the client would believe that it had cancelled the stream itself
		}
		return err
	}
}

type endingStream struct {
	grpc.ServerStream
	ctx context.Context
}

// Context returns the stream's context, which also ends with the server.
func (s *endingStream) Context() context.Context { return s.ctx }
