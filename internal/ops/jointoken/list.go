package jointoken

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/pki/token"
)

// Values of Info.Status: a contract.
const (
	Valid    = "valid"
	Expired  = "expired"
	Missing  = "missing"  // there is no file
	Unusable = "unusable" // Problem says why
	Replaced = "replaced" // etcd has another token, or none
)

// Info is one row of `token ls -o json`: a contract, see docs/reference/json.md.
type Info struct {
	File        string     `json:"file"`
	Fingerprint string     `json:"fingerprint"`     // empty without a usable file
	Until       *time.Time `json:"until,omitempty"` // missing: it never expires
	Status      string     `json:"status"`
	Confirmed   bool       `json:"confirmed"` // etcd was asked whether the token was replaced
	Problem     string     `json:"problem"`
}

// Report is `hactl token ls -o json`.
type Report struct {
	Tokens  []Info          `json:"tokens"` // always one: this master's
	Workers []joining.Token `json:"workers,omitempty"`
}

// List describes this machine's control-plane join token and the worker join tokens, but never returns
// a token itself. It also works on a machine that is not a master yet.
func List(ctx context.Context, o Options) (Report, error) {
	var t *session
	_, err := os.Stat(filepath.Join(o.Layout.PKI(), pki.GossipKeyFile))
	if errors.Is(err, fs.ErrNotExist) { // so there is no etcd to ask
		t = &session{Options: o}
		t.cluster, err = config.Load(o.Layout)
	} else if t, err = open(o); err == nil {
		defer t.close()
	}
	if err != nil {
		return Report{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	return Report{[]Info{t.look(ctx, time.Now())}, listWorkers(ctx, o)}, nil
}

// look examines the token in this master's file.
func (t *session) look(ctx context.Context, now time.Time) Info {
	row := Info{File: t.file()}
	text, err := pki.ReadToken(row.File)
	if errors.Is(err, fs.ErrNotExist) {
		row.Status = Missing
		if t.tokens == nil {
			return row
		}
		o, err := t.tokens.Get(ctx)
		row.Confirmed = err == nil
		switch {
		case err != nil:
			row.Problem = err.Error()
		case o != nil && o.Revoked():
			row.Problem = fmt.Sprintf("revoked on %s at %s", o.By, o.At.UTC().Format(time.RFC3339))
		case o != nil:
			row.Problem = "etcd has a newer one, which this master's agent has not written yet"
		}
		return row
	}
	if err == nil {
		row.Fingerprint, err = pki.TokenFingerprint(text)
	}
	if err != nil {
		row.Status, row.Problem = Unusable, err.Error()
		return row
	}
	if until, err := pki.TokenUntil(text); err == nil && !until.IsZero() {
		until = until.UTC()
		row.Until = &until
	}
	row.Status = Valid
	if pki.TokenValid(text, now) != nil {
		row.Status = Expired
	}
	if t.tokens == nil {
		row.Problem = "this machine is not a master yet, so no cluster was asked"
		return row
	}
	err = t.tokens.Verify(ctx, text)
	row.Confirmed = err == nil || errors.Is(err, token.ErrInvalid)
	if err != nil {
		row.Problem = err.Error()
		if row.Confirmed {
			row.Status = Replaced
		}
	}
	return row
}
