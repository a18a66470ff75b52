package rollout

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/mod/semver"

	"github.com/hactl/hactl/internal/base/version"
	"github.com/hactl/hactl/internal/kube/binaries"
)

// PathPrograms is where a master's agent lists the versions of Kubernetes' programs that it keeps.
// Other masters fetch those programs, and the ones in use, from VERSION/NAME below it.
const PathPrograms = "/v1/programs"

// PathHactl is where a master's agent reports its own version. Other masters fetch the programs of
// hactl that it keeps, and the package from which they were installed, from VERSION/NAME below it.
const PathHactl = "/v1/hactl"

// HactlInfo is the answer to GET PathHactl.
type HactlInfo struct {
	Version string `json:"version"` // of the agent itself
}

// Kept has the versions of which a master keeps all programs: the answer to GET PathPrograms.
type Kept struct {
	Versions []string `json:"versions"`
}

// Handlers returns handlers by their patterns. They serve the programs of Kubernetes that dir
// keeps, and those of hactl on the shelf.
func Handlers(dir string, shelf Shelf) map[string]http.Handler {
	return map[string]http.Handler{
		"GET " + PathHactl: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(HactlInfo{version.Build().ID()}) // the client may be gone
		}),
		"GET " + PathHactl + "/{version}/{name}": http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			version, name := r.PathValue("version"), r.PathValue("name")
			if !semver.IsValid(version) || !slices.Contains(append(OwnPrograms(), packageNames()...), name) {
				http.NotFound(w, r)
				return
			}
			serveFile(w, r, filepath.Join(shelf.folder(version), name))
		}),
		"GET " + PathPrograms: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(Kept{binaries.Versions(dir)}) // the client may be gone
		}),
		"GET " + PathPrograms + "/{version}/{name}": http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			serveProgram(w, r, dir)
		}),
	}
}

func serveProgram(w http.ResponseWriter, r *http.Request, dir string) {
	version, name := r.PathValue("version"), r.PathValue("name")
	if !semver.IsValid(version) || !slices.Contains(binaries.Names(), name) {
		http.NotFound(w, r)
		return
	}
	path := filepath.Join(binaries.Kept(dir, version), name)
	if _, err := os.Stat(path); err != nil && binaries.Look(r.Context(), dir).Version() == version {
		path = filepath.Join(dir, name) // not kept yet, but in use
	}
	serveFile(w, r, path)
}

func serveFile(w http.ResponseWriter, r *http.Request, path string) {
	f, err := os.Open(path)
	if err != nil {
		http.NotFound(w, r)
		return
	}
	defer f.Close()
	// On a slow network, 100 MB take longer than the usual limit for an answer.
	if err := http.NewResponseController(w).SetWriteDeadline(time.Now().Add(programsTimeout)); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	http.ServeContent(w, r, "", time.Time{}, f)
}
