package etcdlock

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/hactl/hactl/internal/lease"
)

// Lock is one singleton's lock. It is a lease.Lock.
type Lock struct {
	c      *Client
	name   string
	prefix string
	last   atomic.Pointer[held] // the last lease that was taken through this Lock
}

var _ lease.Lock = (*Lock)(nil)

// Lock returns the singleton's lock. It fails if Prefix refuses the name.
func (c *Client) Lock(name string) (*Lock, error) {
	prefix, err := Prefix(name)
	if err != nil {
		return nil, err
	}
	return &Lock{c: c, name: nameOf(prefix), prefix: prefix}, nil
}

// Name is the singleton's name, as in List and Get.
func (l *Lock) Name() string { return l.name }

func (l *Lock) key(k string) []byte { return []byte(l.prefix + k) }

// Read reads the three keys in one linearizable transaction.
func (l *Lock) Read(ctx context.Context) (lease.Record, error) {
	resp, err := l.c.txn(ctx, withRetry, &etcdserverpb.TxnRequest{Success: l.gets()})
	if err != nil {
		return lease.Record{}, fmt.Errorf("etcd: %w", err)
	}
	return l.record(resp)
}

func (l *Lock) gets() []*etcdserverpb.RequestOp {
	return []*etcdserverpb.RequestOp{get(l.key(keyTerm)), get(l.key(keyBeat)), get(l.key(keyOrder))}
}

// storeOf returns a record with only the fields that describe etcd itself.
func storeOf(resp *etcdserverpb.TxnResponse) lease.Record {
	h := resp.Header
	return lease.Record{Rev: h.GetRevision(), Store: h.GetClusterId(), Epoch: h.GetRaftTerm()}
}

// record turns the answers to gets into a record.
func (l *Lock) record(resp *etcdserverpb.TxnResponse) (lease.Record, error) {
	rec := storeOf(resp)
	for _, kv := range l.keyValues(resp) {
		if err := apply(&rec, strings.TrimPrefix(string(kv.Key), l.prefix), kv, false); err != nil {
			return rec, fmt.Errorf("etcd: %s: %w", l.prefix, err)
		}
	}
	return rec, nil
}

func (l *Lock) keyValues(resp *etcdserverpb.TxnResponse) []*mvccpb.KeyValue {
	var kvs []*mvccpb.KeyValue
	for _, r := range resp.Responses {
		kvs = append(kvs, r.GetResponseRange().GetKvs()...)
	}
	return kvs
}

// Take writes the claim if the keys are still as seen. If the request arrives twice, the second
// copy finds the claim of the first and succeeds, too.
func (l *Lock) Take(ctx context.Context, seen lease.Record, c lease.Claim) (lease.Held, error) {
	v := valueOf(c)
	v.Claim, v.Since = rand.Text(), time.Now().UTC()
	req := &etcdserverpb.TxnRequest{
		Compare: append(l.beatIs(seen.Beat, []byte(seen.Nonce)), l.modIs(keyTerm, seen.Token), l.modIs(keyOrder, seen.Order)),
		Success: []*etcdserverpb.RequestOp{put(l.key(keyTerm), mustJSON(v)), put(l.key(keyBeat), mustJSON(beatValue{At: v.Since}))},
		Failure: l.gets(),
	}
	if !seen.Paused && seen.Order != 0 { // this take fulfils an order to move
		req.Success = append(req.Success, del(l.key(keyOrder)))
	}
	resp, err := l.c.txn(ctx, withRetry, req)
	if err != nil {
		return nil, fmt.Errorf("etcd: %w", err)
	}
	token, taken := l.tokenOf(resp, v.Claim)
	if !taken {
		return nil, lease.ErrChanged
	}
	if token <= seen.Rev || storeOf(resp).Forgets(lease.Record{Store: seen.Store, Epoch: seen.Epoch}) {
		// etcd was restored while the request was on its way, and may have forgotten a lease. The
		// claim stays, so that the other candidates wait, too.
		return nil, lease.ErrRestored
	}
	return l.held(token, v, storeOf(resp)), nil
}

// tokenOf returns the revision at which a take wrote its claim, in this copy or an earlier copy of the request.
func (l *Lock) tokenOf(resp *etcdserverpb.TxnResponse, claim string) (token int64, taken bool) {
	if resp.Succeeded {
		return resp.Header.GetRevision(), true
	}
	for _, kv := range l.keyValues(resp) {
		var now termValue
		if string(kv.Key) == string(l.key(keyTerm)) && json.Unmarshal(kv.Value, &now) == nil && now.Claim == claim && now.Ended == nil {
			return kv.ModRevision, true
		}
	}
	return 0, false
}

func valueOf(c lease.Claim) termValue {
	return termValue{
		Holder: c.Holder, Address: c.Address, ID: c.ID, Priority: c.Priority,
		TTLMillis: c.TTL.Milliseconds(), DelayMillis: c.LockDelay.Milliseconds(),
	}
}

func (l *Lock) held(token int64, v termValue, from lease.Record) *held {
	h := &held{l: l, token: token, value: v, from: from, valid: []*etcdserverpb.Compare{l.modIs(keyTerm, token), l.valueIs(keyTerm, mustJSON(v))}}
	h.last.Store(&mvccpb.KeyValue{ModRevision: token, Value: mustJSON(beatValue{At: v.Since})})
	l.last.Store(h)
	return h
}

// Receipt returns what another process needs, besides the token, to release a lease with Resume.
// The token is not enough, because a restored etcd may use a token again for another lease. The receipt
// is empty if this Lock did not take the lease.
func (l *Lock) Receipt(token int64) string {
	if h := l.last.Load(); h != nil && h.token == token {
		return string(mustJSON(h.value))
	}
	return ""
}

// Resume returns a lease that another process of this machine took, so that it can be released
// once its work has stopped. If the receipt is empty, as from an earlier release of podmaster, only
// the token is compared, and the claim is c.
func (l *Lock) Resume(token int64, receipt string, c lease.Claim) (lease.Held, error) {
	if receipt == "" {
		h := l.held(token, valueOf(c), lease.Record{})
		h.valid = h.valid[:1]
		return h, nil
	}
	var v termValue
	if err := json.Unmarshal([]byte(receipt), &v); err != nil {
		return nil, fmt.Errorf("the receipt of lease %d: %w", token, err)
	}
	return l.held(token, v, lease.Record{}), nil
}

type held struct {
	l     *Lock
	token int64
	value termValue
	from  lease.Record            // etcd when the lock was taken; see storeOf
	valid []*etcdserverpb.Compare // succeed only during this very lease, even after a restore
	seq   atomic.Int64
	last  atomic.Pointer[mvccpb.KeyValue] // this lease's last known heartbeat
}

func (h *held) Token() int64 { return h.token }

// Renewal makes a transaction that writes the next heartbeat, and succeeds only during this lease.
func (h *held) Renewal(validFor time.Duration) func(context.Context) error {
	v := mustJSON(beatValue{Seq: h.seq.Add(1), At: time.Now().UTC(), ValidMillis: validFor.Milliseconds()})
	req := &etcdserverpb.TxnRequest{
		Compare: h.valid,
		Success: []*etcdserverpb.RequestOp{put(h.l.key(keyBeat), v)},
	}
	if validFor != 0 {
		last := h.last.Load()
		req.Compare = append(h.l.beatIs(last.ModRevision, last.Value), h.valid...)
		req.Failure = h.l.gets()
	}
	return func(ctx context.Context) error { return h.write(ctx, req, v) }
}

// write sends a renewal with the heartbeat v.
func (h *held) write(ctx context.Context, req *etcdserverpb.TxnRequest, v []byte) error {
	resp, err := h.l.c.txn(ctx, withRetry, req)
	if err != nil {
		return fmt.Errorf("etcd: %w", err)
	}
	if resp.Succeeded {
		h.last.Store(&mvccpb.KeyValue{ModRevision: resp.Header.GetRevision(), Value: v})
		return h.unlessRestored(resp)
	}
	ours, beat := false, &mvccpb.KeyValue{}
	for _, kv := range h.l.keyValues(resp) {
		switch string(kv.Key) {
		case string(h.l.key(keyTerm)):
			ours = kv.ModRevision == h.token && bytes.Equal(kv.Value, mustJSON(h.value))
		case string(h.l.key(keyBeat)):
			beat = kv
		}
	}
	if !ours {
		return fmt.Errorf("%w: etcd has another lease", lease.ErrLost)
	}
	h.last.Store(beat)
	if bytes.Equal(beat.Value, v) {
		return h.unlessRestored(resp) // a copy of this request was executed first
	}
	return lease.ErrChanged
}

// unlessRestored returns lease.ErrRestored if etcd has lost data since the lock was taken.
func (h *held) unlessRestored(resp *etcdserverpb.TxnResponse) error {
	if storeOf(resp).Forgets(h.from) {
		return lease.ErrRestored
	}
	return nil
}

// Release marks the lease as ended. If it names the next holder, it deletes the order to move.
func (h *held) Release(ctx context.Context, r lease.Release) error {
	v := h.value
	v.Ended = &endValue{Token: h.token, At: time.Now().UTC(), Next: r.Next, Reason: r.Reason}
	req := &etcdserverpb.TxnRequest{
		Compare: h.valid,
		Success: []*etcdserverpb.RequestOp{put(h.l.key(keyTerm), mustJSON(v))},
	}
	if r.Next != "" {
		req.Success = append(req.Success, del(h.l.key(keyOrder)))
	}
	if _, err := h.l.c.txn(ctx, withRetry, req); err != nil {
		return fmt.Errorf("etcd: %w", err)
	}
	return nil
}

func (l *Lock) modIs(key string, rev int64) *etcdserverpb.Compare {
	return &etcdserverpb.Compare{
		Result: etcdserverpb.Compare_EQUAL, Target: etcdserverpb.Compare_MOD, Key: l.key(key),
		TargetUnion: &etcdserverpb.Compare_ModRevision{ModRevision: rev},
	}
}

// beatIs succeeds if nothing was written after that heartbeat. It also compares the value, because a
// restored etcd uses revisions again.
func (l *Lock) beatIs(rev int64, value []byte) []*etcdserverpb.Compare {
	is := []*etcdserverpb.Compare{l.modIs(keyBeat, rev)}
	if rev != 0 {
		is = append(is, l.valueIs(keyBeat, value))
	}
	return is
}

func get(key []byte) *etcdserverpb.RequestOp {
	return &etcdserverpb.RequestOp{Request: &etcdserverpb.RequestOp_RequestRange{RequestRange: &etcdserverpb.RangeRequest{Key: key}}}
}

func put(key, value []byte) *etcdserverpb.RequestOp {
	return &etcdserverpb.RequestOp{Request: &etcdserverpb.RequestOp_RequestPut{RequestPut: &etcdserverpb.PutRequest{Key: key, Value: value}}}
}

func del(key []byte) *etcdserverpb.RequestOp {
	return &etcdserverpb.RequestOp{Request: &etcdserverpb.RequestOp_RequestDeleteRange{RequestDeleteRange: &etcdserverpb.DeleteRangeRequest{Key: key}}}
}

func (l *Lock) valueIs(key string, value []byte) *etcdserverpb.Compare {
	return &etcdserverpb.Compare{
		Result: etcdserverpb.Compare_EQUAL, Target: etcdserverpb.Compare_VALUE, Key: l.key(key),
		TargetUnion: &etcdserverpb.Compare_Value{Value: value},
	}
}
