package rendezvous

import (
	"encoding/json"
	"errors"
	"fmt"
)

// Kinds of messages.
const (
	sayCard    = "card"
	askConfig  = "config?"
	askSecrets = "secrets?"
	answer     = "answer"
)

// Results of questions.
const (
	codeOK      = ""
	codeRefused = "refused"
	codeNone    = "none"
	codeFailed  = "failed"
)

// message is everything that one node sends to another, as JSON.
type message struct {
	Kind string `json:"kind"`
	From string `json:"from"` // the sender's node name

	Card *Card  `json:"card,omitempty"` // with sayCard
	Seq  uint64 `json:"seq,omitempty"`  // with sayCard: grows with each of the sender's

	ID     string `json:"id,omitempty"`     // of a question and its answer: 16 random bytes
	Config string `json:"config,omitempty"` // with askSecrets: HashConfig of the sender's configuration
	Public []byte `json:"public,omitempty"` // with secrets: an X25519 key for this answer only

	Code  string `json:"code,omitempty"`
	Error string `json:"error,omitempty"` // the reason, if Code is not codeOK
	Body  []byte `json:"body,omitempty"`  // the configuration, or the encrypted secrets
}

// Limits for what is read. A set of CAs has 6 KB, a long configuration 20.
const (
	maxMessage = 512 << 10
	maxBody    = 256 << 10
	maxError   = 4 << 10
	maxName    = 256
	publicSize = 32
	idSize     = 32 // hex digits
)

func (m message) encode() ([]byte, error) {
	text, err := json.Marshal(m)
	if err == nil && len(text) > maxMessage {
		err = fmt.Errorf("%d bytes, at most %d are carried", len(text), maxMessage)
	}
	return text, err
}

// decode parses and checks a message. It ignores unknown fields, which a newer version may send.
func decode(text []byte) (message, error) {
	if len(text) > maxMessage {
		return message{}, fmt.Errorf("%d bytes, at most %d are read", len(text), maxMessage)
	}
	var m message
	if err := json.Unmarshal(text, &m); err != nil {
		return message{}, errors.New("no message") // the cause could expose the content
	}
	return m, m.check()
}

func (m message) check() error {
	if _, ok := parseNodeName(m.From); !ok {
		return errors.New("a message of nobody")
	}
	if len(m.Body) > maxBody || len(m.Error) > maxError || len(m.Config) > maxField || len(m.Code) > maxField {
		return errors.New("a field is too long")
	}
	switch m.Kind {
	case sayCard:
		if m.Card == nil {
			return errors.New("a card is missing")
		}
		return m.Card.check()
	case askConfig, answer:
	case askSecrets:
		if len(m.Public) != publicSize {
			return errors.New("a question for secrets without a key")
		}
	default:
		return fmt.Errorf("a message of the unknown kind %.20q", m.Kind)
	}
	if len(m.ID) != idSize {
		return errors.New("a question or an answer without its number")
	}
	return nil
}
