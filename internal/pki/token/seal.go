package token

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/hactl/hactl/internal/pki"
)

// Spec is the current token, as the masters get it.
type Spec struct {
	Token string    `json:"token"` // empty: the token was revoked
	At    time.Time `json:"at"`    // by the clock of the master By
	By    string    `json:"by"`    // the master on which the command was run
}

// Revoked reports whether there is no token any more.
func (o Spec) Revoked() bool { return o.Token == "" }

// ErrSealed is returned, wrapped, if the value in etcd was encrypted with another key, or is
// damaged.
var ErrSealed = errors.New("the token in etcd cannot be opened with this master's gossip key")

type sealer struct{ *pki.Sealer }

func newSealer(gossipKey []byte, cluster string) (sealer, error) {
	s, err := pki.NewSealer(gossipKey, "token in etcd of cluster "+cluster, Key)
	return sealer{s}, err
}

func (s sealer) seal(o Spec) ([]byte, error) {
	text, err := json.Marshal(o)
	if err != nil {
		return nil, err
	}
	return s.Seal(text)
}

// open decrypts what seal returned. Its errors do not reveal the content.
func (s sealer) open(value []byte) (Spec, error) {
	text, err := s.Open(value)
	if err != nil {
		return Spec{}, fmt.Errorf("%w: %w", ErrSealed, err)
	}
	var o Spec
	if err := json.Unmarshal(text, &o); err != nil {
		return Spec{}, fmt.Errorf("%w: the content is damaged", ErrSealed)
	}
	if o.Revoked() {
		return o, nil
	}
	return o, pki.CheckToken(o.Token)
}
