package report

import (
	"errors"
	"log/slog"
	"net/http"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/status/support"
)

// Support serves this master's part of `hactl support`.
type Support struct {
	Cluster *config.Cluster
	Self    config.Master
	Layout  layout.Layout
	Logger  *slog.Logger
}

func (s Support) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c, name, l := s.Cluster, s.Self.Name, s.Layout
	units, err := master.CommandLines(c, name, l)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/x-tar")
	err = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(support.PartTimeout))
	if err := errors.Join(err, support.Host{Cluster: c, Name: name, Layout: l, Units: units}.Part(r.Context(), w)); err != nil {
		s.Logger.Warn("hactl support did not get everything from this master", "err", err)
	}
}
