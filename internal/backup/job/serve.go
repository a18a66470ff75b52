package job

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
)

// servedAt lists the backups in the directory whose URL is the parameter "destination". A name
// below it is that backup.
const servedAt = "/v1/backups"

// Handlers returns, by their patterns, what lets other masters Copy this one's backups.
func Handlers(c *config.Cluster, l layout.Layout) map[string]http.Handler {
	in := func(serve func(http.ResponseWriter, *http.Request, backup.Target) error) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			to := r.URL.Query().Get("destination")
			if !strings.HasPrefix(to, "dir:") || !slices.Contains(c.Etcd.Backup.To, to) {
				http.Error(w, "etcd.backup.to names no such directory here", http.StatusNotFound)
				return
			}
			t, err := Destination(c, l, to)
			if err == nil {
				err = serve(w, r, t)
			}
			if errors.Is(err, backup.ErrNotFound) {
				http.Error(w, err.Error(), http.StatusNotFound)
			} else if err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
			}
		})
	}
	return map[string]http.Handler{"GET " + servedAt: in(serveList), "GET " + servedAt + "/{name}": in(serveBackup)}
}

func serveList(w http.ResponseWriter, r *http.Request, t backup.Target) error {
	all, err := List(r.Context(), t)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/json")
	return json.NewEncoder(w).Encode(all)
}

func serveBackup(w http.ResponseWriter, r *http.Request, t backup.Target) error {
	name := r.PathValue("name")
	if _, ok := backup.ParseName(name, 0); !ok {
		return backup.ErrNotFound
	}
	from, err := t.Open(r.Context(), name)
	if err != nil {
		return err
	}
	defer from.Close()
	w.Header().Set("Content-Type", "application/octet-stream")
	if _, err := io.Copy(perWriteDeadline{w}, from); err != nil {
		panic(http.ErrAbortHandler) // an error's text must not become a part of the backup
	}
	return nil
}

// perWriteDeadline replaces the server's time limit for a whole response with one for each write.
type perWriteDeadline struct{ w http.ResponseWriter }

func (u perWriteDeadline) Write(p []byte) (int, error) {
	if err := http.NewResponseController(u.w).SetWriteDeadline(time.Now().Add(stalled)); err != nil {
		return 0, err
	}
	return u.w.Write(p)
}
