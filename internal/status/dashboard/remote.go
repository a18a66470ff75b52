package dashboard

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/pki"
)

// Agent is a master's agent, which serves the page to clients with a certificate.
type Agent struct {
	Master, Address string // Address is HOST:PORT
	TLS             *tls.Config
}

const (
	// connecting is how long an agent may take to accept a connection, and answering to send its
	// page, for which it may have to wait for masters that do not respond.
	connecting = time.Second
	answering  = queryTimeout + 2*time.Second
)

// Remote serves the page of the first agent that answers, on a loopback address. A machine that is
// not a master only needs the agents' addresses and a certificate for that. The certificate opens
// more than the page, such as the API servers' metrics, which this machine's users do not get.
func Remote(agents []Agent) http.Handler {
	r := &remote{agents: agents}
	for _, a := range agents {
		r.transports = append(r.transports, &http.Transport{
			DialContext: (&net.Dialer{Timeout: connecting}).DialContext, TLSClientConfig: a.TLS, TLSHandshakeTimeout: connecting,
			ResponseHeaderTimeout: answering, IdleConnTimeout: time.Minute,
		})
	}
	proxy := &httputil.ReverseProxy{
		Transport: r,
		Rewrite: func(p *httputil.ProxyRequest) {
			p.Out.Header = http.Header{} // the masters need not know anything about the browser
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			w.Header().Set("Refresh", "5")
			http.Error(w, "No master responds.\n\n"+err.Error(), http.StatusBadGateway)
		},
	}
	mux := http.NewServeMux()
	for pattern := range new(Dashboard).Handlers() {
		mux.Handle(pattern, proxy)
	}
	return ownNames(mux)
}

// remote sends each request to the agent that answered last, or else to the others.
type remote struct {
	agents     []Agent
	transports []*http.Transport
	last       atomic.Int64
}

// RoundTrip implements http.RoundTripper.
func (r *remote) RoundTrip(req *http.Request) (*http.Response, error) {
	var why []string
	for i := range r.agents {
		at := (int(r.last.Load()) + i) % len(r.agents)
		a := r.agents[at]
		out := req.Clone(req.Context())
		out.URL.Scheme, out.URL.Host, out.Host = "https", a.Address, ""
		answer, err := r.transports[at].RoundTrip(out)
		if err == nil {
			r.last.Store(int64(at))
			return answer, nil
		}
		why = append(why, fmt.Sprintf("%s (%s): %v", a.Master, a.Address, err))
	}
	return nil, errors.New(strings.Join(why, "\n"))
}

// AgentsIn returns the masters' agents in a kubeconfig file, which must be that of user.
func AgentsIn(file, user string) ([]Agent, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	all, err := pki.ParseKubeconfigs(data)
	if forUser := len(all) > 0 && all[0].User == user; err == nil && !forUser {
		err = errors.New("it is for another user")
	}
	var agents []Agent
	for _, k := range all {
		conf, terr := k.TLS()
		err = cmp.Or(err, terr)
		agents = append(agents, Agent{Master: k.Cluster, Address: strings.TrimPrefix(k.Server, "https://"), TLS: conf})
	}
	if err != nil {
		return nil, exitcode.Errorf(exitcode.Usage, "%s is not a kubeconfig for the dashboard: %w", file, err).
			WithHint("on a master: hactl kubeconfig --user dashboard > FILE")
	}
	return agents, nil
}
