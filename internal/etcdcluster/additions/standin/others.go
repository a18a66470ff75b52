package standin

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/hactl/hactl/internal/etcdcluster/additions/relay"
)

const (
	firstAnswerTimeout = 2 * time.Second        // how long another member may take for its first answer; an election is shorter
	searchPause        = 100 * time.Millisecond // after a search that found nobody
)

// others finds another member that answers.
type others struct {
	cfg *Config

	mu   sync.Mutex
	last *other // the last search; nil: none
	said string // why the last search failed
}

// other is a connection to another member, or the search for one.
type other struct {
	done   chan struct{} // closed when the search has ended
	conn   *grpc.ClientConn
	client string // the common name in the certificate that conn uses
	// cluster is the other member's.
	cluster uint64
	err     error
	ended   time.Time      // the search
	calls   sync.WaitGroup // that wait for conn, or use it
}

// find returns a connection to another member. Calls at the same time share a search. At the end of its
// call, the caller must call Done on the connection's calls.
func (s *others) find(ctx context.Context) (*other, error) {
	o := s.current()
	var err error
	select {
	case <-o.done:
		err = o.err
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		o.calls.Done()
		return nil, err
	}
	return o, nil
}

// current adds a call to the last search, or to a new one if that is lost.
func (s *others) current() *other {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last != nil && s.last.isLost() {
		go s.last.retire()
		s.last = nil
	}
	if s.last == nil {
		s.last = s.begin()
	}
	s.last.calls.Add(1)
	return s.last
}

// retire closes the connection after its last call: a member that stops gracefully still answers those.
func (o *other) retire() {
	o.calls.Wait()
	o.close()
}

func (o *other) close() {
	<-o.done
	if o.conn != nil {
		_ = o.conn.Close()
	}
}

// begin begins a search.
func (s *others) begin() *other {
	o := &other{done: make(chan struct{})}
	go func() {
		defer close(o.done)
		o.conn, o.client, o.cluster, o.err = s.search()
		o.ended = time.Now()
		s.logFailure(o.err)
	}()
	return o
}

// logFailure logs why a search failed, unless the last one failed for the same reason.
func (s *others) logFailure(err error) {
	text := ""
	if err != nil {
		text = err.Error()
	}
	s.mu.Lock()
	known := s.said == text
	s.said = text
	s.mu.Unlock()
	if err != nil && !known {
		s.cfg.Logger.Warn("no other etcd member serves this master's API server", "err", err)
	}
}

// forgetOtherCluster forgets the connection to a member of a cluster that is no longer this machine's.
func (s *others) forgetOtherCluster() {
	s.mu.Lock()
	o := s.last
	s.mu.Unlock()
	if o == nil || o.isLost() {
		return
	}
	select {
	case <-o.done:
		if cluster, err := s.cfg.Cluster(); err != nil || cluster != o.cluster {
			s.forget()
		}
	default:
	}
}

// forget closes the connection to the other member, which is not needed any more.
func (s *others) forget() {
	s.mu.Lock()
	o := s.last
	s.last = nil
	s.mu.Unlock()
	if o != nil {
		o.close()
	}
}

// isLost reports whether a search has found nothing, or the connection that it found has ended.
func (o *other) isLost() bool {
	select {
	case <-o.done:
		if o.err != nil {
			return time.Since(o.ended) > searchPause
		}
		return o.conn.GetState() != connectivity.Ready
	default:
		return false
	}
}

// search asks all other members simultaneously, and returns the connection to the first that answers.
func (s *others) search() (conn *grpc.ClientConn, client string, cluster uint64, err error) {
	if cluster, err = s.cfg.Cluster(); err != nil {
		return nil, "", 0, err
	}
	creds := insecure.NewCredentials()
	if s.cfg.TLS != nil {
		var conf *tls.Config
		if conf, client, err = s.cfg.TLS.Client(); err != nil {
			return nil, "", 0, err
		}
		creds = credentials.NewTLS(conf)
	}
	ctx, cancel := context.WithTimeout(context.Background(), firstAnswerTimeout)
	defer cancel()
	type answer struct {
		conn *grpc.ClientConn
		err  error
	}
	answers := make(chan answer, len(s.cfg.Others))
	for _, address := range s.cfg.Others {
		go func() {
			conn, err := connect(ctx, address, creds, cluster)
			answers <- answer{conn, err}
		}()
	}
	var errs []error
	for i := range s.cfg.Others {
		a := <-answers
		if a.err != nil {
			errs = append(errs, a.err)
			continue
		}
		go func() { // the slower ones are not needed
			for range cap(answers) - i - 1 {
				if late := <-answers; late.err == nil {
					_ = late.conn.Close()
				}
			}
		}()
		return a.conn, client, cluster, nil
	}
	return nil, "", 0, errors.Join(errs...)
}

// connect connects to a member and asks it a question. A linearizable read ensures that it has
// everything that the own member has answered.
//
// The connection is never replaced when it is lost: by then the member at that address may belong
// to another cluster.
func connect(ctx context.Context, address string, creds credentials.TransportCredentials, cluster uint64) (*grpc.ClientConn, error) {
	var once sync.Once
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		err := errors.New("the connection to the other member was lost")
		var c net.Conn
		once.Do(func() { c, err = (&net.Dialer{}).DialContext(ctx, "tcp", address) })
		return c, err
	}
	conn, err := grpc.NewClient("passthrough:///"+address, append(relay.Options(creds), grpc.WithContextDialer(dial))...)
	if err != nil {
		return nil, err
	}
	resp, err := etcdserverpb.NewKVClient(conn).Range(ctx, &etcdserverpb.RangeRequest{Key: []byte("hactl"), CountOnly: true})
	if err == nil && resp.GetHeader().GetClusterId() != cluster {
		err = fmt.Errorf("the member at %s belongs to the cluster %x, and this machine to %x", address, resp.GetHeader().GetClusterId(), cluster)
	}
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return conn, nil
}
