package rendezvous

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"

	"github.com/hashicorp/memberlist"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/mesh"
)

// answerAll answers questions until ctx ends.
func (n *Node) answerAll(ctx context.Context, lib *memberlist.Memberlist) {
	for {
		select {
		case <-ctx.Done():
			return
		case q := <-n.questions:
			to := n.peer(q.From)
			if to == nil {
				continue // its address is not known yet; it will ask again
			}
			text, err := n.answer(q, mesh.Address(to)).encode()
			if err == nil {
				err = lib.SendReliable(to, text)
			}
			if err != nil {
				n.cfg.Logger.Debug("rendezvous: an answer was not sent", "master", n.cfg.Name, "peer", q.From, "err", err)
			}
		}
	}
}

// answer returns the answer to a question from the node at the address from.
func (n *Node) answer(q message, from string) message {
	a := message{Kind: answer, From: n.self.String(), ID: q.ID}
	question := "secrets"
	if q.Kind == askConfig {
		question, a = "config", n.answerConfig(a)
	} else {
		a = n.answerSecrets(a, q, from)
	}
	n.metrics.answers.WithLabelValues(question, cmp.Or(a.Code, "ok")).Inc()
	return a
}

func (n *Node) answerConfig(a message) message {
	text, err := n.cfg.Config()
	if len(text) > maxBody {
		err = fmt.Errorf("the configuration has %d bytes, at most %d are carried", len(text), maxBody)
	}
	if err != nil {
		return a.failed(codeFailed, err)
	}
	a.Body = text
	return a
}

func (n *Node) answerSecrets(a, q message, from string) message {
	asker, _ := parseNodeName(q.From) // decode has checked it
	text, err := n.cfg.Config()
	if err == nil {
		err = authorize(text, asker.name, host(from), q.Config)
	}
	if err == nil {
		n.mu.Lock()
		var node string
		if node, err = n.peerTable.find(asker.name); err == nil && node != q.From {
			err = fmt.Errorf("another process of %s also takes part", asker.name)
		}
		n.mu.Unlock()
	}
	if err != nil {
		n.refuse(asker.name, from, err)
		return a.failed(codeRefused, err)
	}
	secrets, err := n.cfg.Secrets()
	if err != nil {
		return a.failed(codeFailed, err)
	}
	if len(secrets) == 0 {
		a.Code = codeNone
		return a
	}
	if a.Public, a.Body, err = seal(secrets, q.Public, n.cfg.Key, q.ID); err != nil {
		return a.failed(codeFailed, err)
	}
	n.mu.Lock()
	delete(n.refused, asker.name)
	n.mu.Unlock()
	n.cfg.Logger.Info("sent the cluster's secrets to a machine", "master", n.cfg.Name, "peer", asker.name, "address", from)
	return a
}

// authorize returns the reason why a machine must not get the secrets, or nil. The machine calls
// itself name, asks from the IP address, and has a configuration with the hash theirs. ours is
// our own configuration.
func authorize(ours []byte, name, address, theirs string) error {
	c, err := config.Parse("the configuration", ours)
	if err != nil {
		return err
	}
	m, ok := c.MasterByName(name)
	if !ok {
		return fmt.Errorf("the configuration here has no master %s", name)
	}
	if want, err := netip.ParseAddr(m.Address); err != nil || want.Unmap().String() != address {
		return fmt.Errorf("master %s has the address %s in the configuration here, but asks from %s", name, m.Address, address)
	}
	if theirs != HashConfig(ours) {
		return fmt.Errorf("%s has a different configuration from this master", name)
	}
	return nil
}

// refuse logs a refusal, unless it is the same as that machine's last one.
func (n *Node) refuse(name, from string, err error) {
	n.mu.Lock()
	known := n.refused[name] == err.Error()
	if len(n.refused) > maxEntries {
		clear(n.refused)
	}
	n.refused[name] = err.Error()
	n.mu.Unlock()
	if !known {
		n.cfg.Logger.Warn("refused the cluster's secrets to a machine", "master", n.cfg.Name, "peer", name, "address", from, "err", err)
	}
}

// failed returns the answer with a code, and as much of err as is carried.
func (m message) failed(code string, err error) message {
	text := err.Error()
	m.Code, m.Error = code, text[:min(len(text), maxError)]
	return m
}
