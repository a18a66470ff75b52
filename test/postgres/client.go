package postgres

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/lib/pq"

	"github.com/hactl/hactl/internal/base/sleep"
)

const (
	// every is the pause between two commits.
	every = 100 * time.Millisecond
	// commitWithin is when the client gives a row up, and connects to the next node.
	commitWithin = time.Second
	readWithin   = 30 * time.Second
)

// Client commits numbered rows, and notes each acknowledgement. It never repeats a row.
type Client struct {
	Dial     func(ctx context.Context, network, address string) (net.Conn, error)
	Nodes    []netip.Addr
	Password string

	mu           sync.Mutex
	acknowledged []row
	failure      error // the latest
}

type row struct {
	number      int64
	sent, noted time.Time
}

// Run commits rows until ctx ends.
func (c *Client) Run(ctx context.Context) {
	for next := 0; sleep.For(ctx, every); next++ {
		err := c.commitAt(ctx, c.Nodes[next%len(c.Nodes)])
		c.mu.Lock()
		c.failure = err
		c.mu.Unlock()
	}
}

// commitAt commits rows over one connection, until that fails.
func (c *Client) commitAt(ctx context.Context, node netip.Addr) error {
	s, err := c.connect(ctx, node, commitWithin)
	if err != nil {
		return err
	}
	defer s.close()
	if err := s.exec("create table if not exists commits (number bigint primary key)"); err != nil {
		return err
	}
	for ok := true; ok; ok = sleep.For(ctx, every) {
		sent := time.Now()
		if err := s.exec(fmt.Sprintf("insert into commits values (%d)", sent.UnixMicro())); err != nil {
			return err
		}
		c.mu.Lock()
		c.acknowledged = append(c.acknowledged, row{sent.UnixMicro(), sent, time.Now()})
		c.mu.Unlock()
	}
	return nil
}

// Pause returns the longest time without an acknowledgement, from the last one before since. Its error says that
// commits have not resumed: the latest ten were not all sent after since, and within the last two seconds.
func (c *Client) Pause(since time.Time) (longest time.Duration, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	last := since
	for _, r := range c.acknowledged {
		if r.noted.After(since) {
			longest = max(longest, r.noted.Sub(last))
		}
		last = r.noted
	}
	const steady = 10
	if n := len(c.acknowledged); n < steady || c.acknowledged[n-steady].sent.Before(since) || time.Since(c.acknowledged[n-steady].sent) > 2*steady*every {
		err = errors.Join(errors.New("commits have not resumed"), c.failure)
	}
	return max(longest, time.Since(last)), err
}

// Lost returns how many of the acknowledged rows the primary lacks, and how many there are in all.
func (c *Client) Lost(ctx context.Context) (lost, all int, err error) {
	rows, missing, err := c.missing(ctx)
	return len(missing), len(rows), err
}

// Rewind forgets the rows that a restore has taken back, and returns how many it has kept and forgotten. Run must have ended.
// It fails unless the primary has the acknowledged rows up to some point, without gaps, and with all that were acknowledged before the instant.
func (c *Client) Rewind(ctx context.Context, instant time.Time) (kept, forgotten int, err error) {
	rows, missing, err := c.missing(ctx)
	if err == nil {
		kept, err = prefix(rows, missing, instant)
	}
	if err != nil {
		return 0, 0, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.acknowledged = rows[:kept]
	return kept, len(missing), nil
}

// prefix returns how many rows precede the missing ones, which must be the last rows, and none from before the instant.
func prefix(rows []row, missing []int64, instant time.Time) (int, error) {
	first := slices.IndexFunc(rows, func(r row) bool { return slices.Contains(missing, r.number) })
	switch {
	case first < 0:
		return len(rows), nil
	case first+len(missing) < len(rows):
		return 0, fmt.Errorf("there is a gap: row %d of %d is missing, but %d later ones are not", first+1, len(rows), len(rows)-first-len(missing))
	case rows[first].noted.Before(instant):
		early := instant.Sub(rows[first].noted)
		return 0, fmt.Errorf("the last %d of %d rows are missing, the first of which was acknowledged %v before the copies", len(missing), len(rows), early)
	}
	return first, nil
}

// missing returns the acknowledged rows, and the numbers of those that the primary lacks.
func (c *Client) missing(ctx context.Context) (rows []row, missing []int64, err error) {
	c.mu.Lock()
	rows = slices.Clone(c.acknowledged)
	c.mu.Unlock()
	numbers := make([]int64, len(rows))
	for i, r := range rows {
		numbers[i] = r.number
	}
	s, err := c.connect(ctx, c.Nodes[0], readWithin)
	if err != nil {
		return nil, nil, err
	}
	defer s.close()
	const query = "select array(select unnest($1::bigint[]) except select number from commits)"
	err = s.conn.QueryRowContext(ctx, query, pq.Array(numbers)).Scan(pq.Array(&missing))
	return rows, missing, err
}

// DeleteOne deletes the first row, to show that Lost would notice.
func (c *Client) DeleteOne(ctx context.Context) error {
	s, err := c.connect(ctx, c.Nodes[0], readWithin)
	if err != nil {
		return err
	}
	defer s.close()
	c.mu.Lock()
	first := c.acknowledged[0].number
	c.mu.Unlock()
	return s.exec(fmt.Sprintf("delete from commits where number = %d", first))
}

// session is one connection. Its time limits are the socket's, since a lost server cancels no statement.
type session struct {
	socket net.Conn
	limit  time.Duration
	db     *sql.DB
	conn   *sql.Conn
}

func (c *Client) connect(ctx context.Context, node netip.Addr, limit time.Duration) (*session, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	connector, err := pq.NewConnector(fmt.Sprintf("host=%s user=app dbname=app sslmode=disable password=%s", node, c.Password))
	if err != nil {
		return nil, err
	}
	socket, err := c.Dial(ctx, "tcp", netip.AddrPortFrom(node, Port).String())
	if err != nil {
		return nil, err
	}
	s := &session{socket: socket, limit: limit, db: sql.OpenDB(connector)}
	connector.Dialer(s)
	if s.conn, err = s.db.Conn(ctx); err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

// Dial gives the driver the session's socket.
func (s *session) Dial(_, _ string) (net.Conn, error) {
	return s.socket, s.socket.SetDeadline(time.Now().Add(s.limit))
}

// DialTimeout is Dial.
func (s *session) DialTimeout(network, address string, _ time.Duration) (net.Conn, error) {
	return s.Dial(network, address)
}

func (s *session) exec(statement string) error {
	if err := s.socket.SetDeadline(time.Now().Add(s.limit)); err != nil {
		return err
	}
	_, err := s.conn.ExecContext(context.Background(), statement)
	return err
}

func (s *session) close() {
	s.socket.Close()
	if s.conn != nil {
		s.conn.Close()
	}
	s.db.Close()
}
