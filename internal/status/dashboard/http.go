package dashboard

import (
	"bytes"
	"embed"
	"encoding/json"
	"html/template"
	"net"
	"net/http"
	"net/netip"
)

//go:embed page.html page.css page.js
var files embed.FS

var page = template.Must(template.ParseFS(files, "page.html"))

// Handler serves the page, and the report behind it as status.json, on a loopback address.
func (d *Dashboard) Handler() http.Handler {
	mux := http.NewServeMux()
	for pattern, h := range d.Handlers() {
		mux.Handle(pattern, h)
	}
	return ownNames(mux)
}

// Handlers returns the same handlers by their patterns, for a server that authenticates its clients.
// They do not check the requested host name: a client with a certificate has verified the server's.
func (d *Dashboard) Handlers() map[string]http.Handler {
	all := map[string]http.Handler{
		"GET /{$}": withSecurityHeaders(http.HandlerFunc(d.page)),
		"GET /status.json": withSecurityHeaders(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(d.look(r.Context()).report) // the client may be gone
		})),
	}
	for name, kind := range map[string]string{"page.css": "text/css; charset=utf-8", "page.js": "text/javascript; charset=utf-8"} {
		all["GET /"+name] = withSecurityHeaders(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", kind)
			http.ServeFileFS(w, r, files, name)
		}))
	}
	return all
}

func (d *Dashboard) page(w http.ResponseWriter, r *http.Request) {
	now := d.look(r.Context())
	var b bytes.Buffer
	if err := page.Execute(&b, draw(now, r.URL.Query().Get("span"))); err != nil {
		http.Error(w, "draw the page: "+err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	_, _ = w.Write(b.Bytes()) // the client may be gone
}

// ownNames only answers requests for a loopback address or localhost. Otherwise a web page from
// elsewhere could read the answers, once its own name resolves to this machine (DNS rebinding).
func ownNames(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !ownName(r.Host) {
			http.Error(w, "hactl dashboard only answers requests for 127.0.0.1, [::1] and localhost", http.StatusMisdirectedRequest)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// withSecurityHeaders adds headers with which browsers run and load only our own files.
func withSecurityHeaders(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; "+
			"base-uri 'none'; form-action 'none'; frame-ancestors 'none'")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("Cache-Control", "no-store")
		next.ServeHTTP(w, r)
	})
}

func ownName(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	a, _ := netip.ParseAddr(host)
	return host == "localhost" || a.IsLoopback()
}
