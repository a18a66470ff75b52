package etcdlock

import (
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"regexp"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/lease"
)

// Root is the prefix of the singletons' keys.
const Root = layout.KeySingletons

var nameRE = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9._@:-]*[A-Za-z0-9])?$`)

// Prefix returns the prefix of a singleton's keys, with a slash at its end. A name that begins
// with a slash is itself the prefix.
func Prefix(name string) (string, error) {
	if strings.HasPrefix(name, "/") {
		clean := path.Clean(name)
		if clean == "/" || clean+"/" == Root {
			return "", fmt.Errorf("key %q: no name in it", name)
		}
		return clean + "/", nil
	}
	if name == "" {
		return "", errors.New("key: empty")
	}
	if len(name) > 200 || !nameRE.MatchString(name) {
		return "", fmt.Errorf("key %q: want letters, digits and . _ @ : - between them, at most 200, or an absolute path", name)
	}
	return Root + name + "/", nil
}

// nameOf returns the name of the singleton with that prefix: a path only if it has no short
// name.
func nameOf(prefix string) string {
	prefix = strings.TrimSuffix(prefix, "/")
	if short, ok := strings.CutPrefix(prefix, Root); ok && nameRE.MatchString(short) {
		return short
	}
	return prefix
}

// The keys below a singleton's prefix. The first three are watched as one range.
const (
	keyBeat    = "beat"
	keyOrder   = "order"
	keyTerm    = "term"
	keyWaiting = "waiting/"
	keyNote    = "will" // after the others, so that no candidate watches it
)

// termValue is the value of the key term. The times are for people only.
type termValue struct {
	Holder      string    `json:"holder"`
	Address     string    `json:"address,omitempty"`
	ID          string    `json:"id"`    // lease.Claim.ID
	Claim       string    `json:"claim"` // unique to this take: a repeated request recognises its first copy by this value
	Priority    int       `json:"priority,omitempty"`
	TTLMillis   int64     `json:"ttlMillis"`
	DelayMillis int64     `json:"lockDelayMillis,omitempty"`
	Since       time.Time `json:"since"`
	Ended       *endValue `json:"ended,omitempty"`
}

type endValue struct {
	Token  int64     `json:"token"` // of the lease that ended
	At     time.Time `json:"at"`
	Next   string    `json:"next,omitempty"`
	Reason string    `json:"reason,omitempty"`
}

type beatValue struct {
	Seq int64     `json:"seq"`
	At  time.Time `json:"at"`
	// ValidMillis is how long the lease is valid from this renewal on, if that is less than
	// ttlMillis. Older podmasters do not know this field and wait for ttlMillis.
	ValidMillis int64 `json:"standsMillis,omitempty"`
}

// orderValue is the value of the key order.
type orderValue struct {
	Paused bool      `json:"paused,omitempty"`
	MoveTo string    `json:"moveTo,omitempty"`
	By     string    `json:"by,omitempty"`
	At     time.Time `json:"at"`
}

// apply updates rec with a key's new value, or with its deletion.
func apply(rec *lease.Record, key string, kv *mvccpb.KeyValue, deleted bool) error {
	switch key {
	case keyBeat:
		rec.Beat, rec.Nonce, rec.ValidFor = 0, "", 0
		if !deleted {
			rec.Beat, rec.Nonce = kv.ModRevision, string(kv.Value)
			rec.ValidFor = validFor(kv.Value)
		}
	case keyTerm:
		rec.Token, rec.Ended, rec.EndedToken, rec.Claim, rec.Release = 0, false, 0, lease.Claim{}, lease.Release{}
		if !deleted {
			return applyTerm(rec, kv)
		}
	case keyOrder:
		rec.Order, rec.Paused, rec.MoveTo = 0, false, ""
		if !deleted {
			var v orderValue
			rec.Order = kv.ModRevision
			if err := json.Unmarshal(kv.Value, &v); err != nil {
				return fmt.Errorf("order at revision %d: %w", kv.ModRevision, err)
			}
			rec.Paused, rec.MoveTo = v.Paused, v.MoveTo
		}
	}
	return nil
}

// validFor returns how long the lease is valid according to the value of the key beat, or 0 if that
// does not say.
func validFor(beat []byte) time.Duration {
	var v beatValue
	if json.Unmarshal(beat, &v) != nil || v.ValidMillis <= 0 || v.ValidMillis > maxMillis {
		return 0
	}
	return time.Duration(v.ValidMillis) * time.Millisecond
}

// maxMillis is the longest time that is accepted in a record.
const maxMillis = int64(lease.MaxTTL / time.Millisecond)

func applyTerm(rec *lease.Record, kv *mvccpb.KeyValue) error {
	var v termValue
	if err := json.Unmarshal(kv.Value, &v); err != nil {
		return fmt.Errorf("term at revision %d: %w", kv.ModRevision, err)
	}
	if v.TTLMillis <= 0 || v.TTLMillis > maxMillis || v.DelayMillis < 0 || v.DelayMillis > maxMillis {
		return fmt.Errorf("term at revision %d: ttlMillis %d, delayMillis %d", kv.ModRevision, v.TTLMillis, v.DelayMillis)
	}
	rec.Token = kv.ModRevision
	rec.Claim = lease.Claim{
		ID: v.ID, Holder: v.Holder, Address: v.Address, Priority: v.Priority,
		TTL: time.Duration(v.TTLMillis) * time.Millisecond, LockDelay: time.Duration(v.DelayMillis) * time.Millisecond,
	}
	if v.Ended != nil {
		rec.Ended, rec.EndedToken = true, v.Ended.Token
		rec.Release = lease.Release{Next: v.Ended.Next, Reason: v.Ended.Reason}
	}
	return nil
}

func mustJSON(v any) []byte {
	b, err := json.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("encode %T: %v", v, err)) // plain structs: cannot fail
	}
	return b
}
