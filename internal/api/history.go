package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
)

const (
	// PathDataStatus returns what etcd data is on a master's disk, whether or not its member runs.
	PathDataStatus = "/v1/etcd/holding"
	// PathHistory returns how the log of a master's member ends, and its entry at ?index=.
	PathHistory = "/v1/etcd/history"
	// PathDiscard orders a master to give up its data for those of others.
	PathDiscard = "/v1/etcd/discard"
	// PathControl orders a master to stop or start its member.
	PathControl = "/v1/etcd/control"
)

// Control is an order for PathControl.
type Control struct {
	MemberID string       `json:"memberID"` // a master with another member refuses the order
	Action   MemberAction `json:"action"`
	By       string       `json:"by"` // the master that sends it
}

// ReservedFor is how long a member obeys no other master after a Control.
const ReservedFor = time.Minute

// MemberAction is what a Control asks for.
type MemberAction string

// The actions.
const (
	ReserveMember MemberAction = "reserve" // only reserves it, and fails if it would not stay stopped
	StopMember    MemberAction = "stop"
	StartMember   MemberAction = "start"
)

// historyTimeout is how long another master may take to read a part of its log.
const historyTimeout = 2 * time.Second

func (s *Server) historyRoutes() {
	if s.cfg.History != nil {
		s.mux.HandleFunc("GET "+PathHistory, func(w http.ResponseWriter, r *http.Request) {
			index, err := strconv.ParseUint(r.URL.Query().Get("index"), 10, 64)
			if err != nil {
				writeError(w, http.StatusBadRequest, "index: want a number")
				return
			}
			answer(func(ctx context.Context) (etcddata.History, error) { return s.cfg.History(ctx, index) }).ServeHTTP(w, r)
		})
	}
	if s.cfg.Discard != nil {
		s.mux.Handle("POST "+PathDiscard, handleJSON(func(_ context.Context, d etcddata.Discard) error { return s.cfg.Discard(d) }))
	}
	if s.cfg.Control != nil {
		s.mux.Handle("POST "+PathControl, handleJSON(s.cfg.Control))
	}
}

// handleJSON passes the order in a request's body to do.
func handleJSON[T any](do func(context.Context, T) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var order T
		if err := json.NewDecoder(r.Body).Decode(&order); err != nil {
			writeError(w, http.StatusBadRequest, err.Error())
		} else if err := do(r.Context(), order); err != nil {
			writeJSON(w, http.StatusConflict, problem{err.Error(), errors.Is(err, etcddata.ErrOtherMember)})
		} else {
			writeJSON(w, http.StatusOK, order)
		}
	}
}

// DataStatusOf asks the agent of master m for its data. l has the certificates.
func DataStatusOf(ctx context.Context, c *config.Cluster, l layout.Layout, m config.Master) (etcddata.DataStatus, error) {
	return askMaster[etcddata.DataStatus](ctx, c, l, m, PathDataStatus)
}

// Histories asks the agents of all masters except self to compare their logs with own. It returns the
// answers that come in time, or up to the first that settles the matter. Like Generations, it uses the
// certificate for etcd clients in l.
func Histories(ctx context.Context, c *config.Cluster, l layout.Layout, self string, own etcddata.History) []etcddata.History {
	ctx, cancel := context.WithTimeout(ctx, historyTimeout)
	defer cancel()
	answers, asked := make(chan *etcddata.History, len(c.Masters)), 0
	for _, m := range c.OtherMasters(self) {
		asked++
		go func() {
			h := &etcddata.History{Master: m.Name}
			err := askAsMember(ctx, c, l, m, fmt.Sprintf("%s?index=%d", PathHistory, own.Acknowledged.Index), h)
			refusal, refused := errors.AsType[*Error](err)
			olderAgent := refused && refusal.Code < http.StatusInternalServerError // waiting for it would not help
			if err != nil && !olderAgent {
				h = nil
			}
			answers <- h
		}()
	}
	var all []etcddata.History
	for range asked {
		if h := <-answers; h != nil {
			all = append(all, *h)
			if h.SufficesFor(own) {
				break
			}
		}
	}
	return all
}

// RequestDiscard sends the order to the agent of master m. l has the certificates.
func RequestDiscard(ctx context.Context, c *config.Cluster, l layout.Layout, m config.Master, order etcddata.Discard) error {
	return postJSON(ctx, c, l, m, PathDiscard, order)
}

// ControlMember is like RequestDiscard, but returns only when the order has been carried out.
func ControlMember(ctx context.Context, c *config.Cluster, l layout.Layout, m config.Master, order Control) error {
	return postJSON(ctx, c, l, m, PathControl, order)
}

func postJSON(ctx context.Context, c *config.Cluster, l layout.Layout, m config.Master, path string, order any) error {
	client, err := ClientOf(l, c, m)
	if err != nil {
		return err
	}
	defer client.Close()
	return client.Ask(ctx, http.MethodPost, path, order)
}
