package artifacts

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/mod/semver"

	"github.com/hactl/hactl/internal/base/version"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/binaries"
)

// FetchTimeout limits the transfer of a version: some 300 MB, perhaps over a slow network.
const FetchTimeout = 30 * time.Minute

// PathKubernetes is where a master's agent lists the versions of Kubernetes' binaries that it keeps.
// Other masters fetch those binaries, and the ones in use, from VERSION/NAME below it.
const PathKubernetes = "/v1/programs"

// PathHactl is where a master's agent reports its own version. Other masters fetch the binaries of
// hactl that it keeps, and the package from which they were installed, from VERSION/NAME below it.
const PathHactl = "/v1/hactl"

// hactlInfo is the answer to GET PathHactl.
type hactlInfo struct {
	Version string `json:"version"` // of the agent itself
}

// kept has the versions of which a master keeps all binaries: the answer to GET PathKubernetes.
type kept struct {
	Versions []string `json:"versions"`
	// Emulation is the master's; nil from a release that cannot emulate.
	Emulation *config.Emulation `json:"emulation"`
}

// Handlers returns handlers by their patterns. They serve the binaries of Kubernetes that dir
// keeps, and those of hactl in the store.
func Handlers(l layout.Layout, dir string, own HactlStore) map[string]http.Handler {
	return map[string]http.Handler{
		"GET " + PathHactl: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(hactlInfo{version.Build().ID()}) // the client may be gone
		}),
		"GET " + PathHactl + "/{version}/{name}": http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			version, name := r.PathValue("version"), r.PathValue("name")
			if !semver.IsValid(version) || !slices.Contains(append(HactlBinaries(), packageNames()...), name) {
				http.NotFound(w, r)
				return
			}
			serveFile(w, r, filepath.Join(own.Path(version), name))
		}),
		"GET " + PathKubernetes: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			emulation := config.ReadEmulation(l)
			_ = json.NewEncoder(w).Encode(kept{binaries.Versions(dir), &emulation}) // the client may be gone
		}),
		"GET " + PathKubernetes + "/{version}/{name}": http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			serveKubernetes(w, r, dir)
		}),
	}
}

func serveKubernetes(w http.ResponseWriter, r *http.Request, dir string) {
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
	if err := http.NewResponseController(w).SetWriteDeadline(time.Now().Add(FetchTimeout)); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	http.ServeContent(w, r, "", time.Time{}, f)
}
