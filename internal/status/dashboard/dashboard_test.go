package dashboard

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/test/must"
)

func get(t *testing.T, d *Dashboard, host, path string) (int, string) {
	t.Helper()
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil)
	r.Host = host
	w := httptest.NewRecorder()
	d.Handler().ServeHTTP(w, r)
	if !strings.Contains(w.Header().Get("Content-Security-Policy"), "default-src 'none'") && w.Code == http.StatusOK {
		t.Errorf("%s has no policy", path)
	}
	return w.Code, w.Body.String()
}

// shows returns the page at path. It must contain each of wants, and nothing of evil as markup.
func shows(t *testing.T, d *Dashboard, path string, wants ...string) string {
	t.Helper()
	_, text := get(t, d, "localhost", path)
	must.Contain(t, text, wants...)
	if strings.Contains(text, "<script>alert") || strings.Contains(text, "<img src=x") {
		t.Errorf("text was not escaped:\n%s", text)
	}
	return text
}

// Requests at the same time query the cluster only once, and events are remembered.
func TestAskedOncePerSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reports, asked := 0, 0 // each only used by one goroutine
		saved := func(why string) event.Event {
			return event.Event{Time: time.Now(), Master: "m1", Source: "backup", Action: "save", Unit: "backup", Reason: why}
		}
		d, err := New(Config{
			Report: func(context.Context) *status.Report {
				reports++
				r := report(t, "healthy")
				r.Time = time.Now()
				return r
			},
			Events: func(context.Context) ([]event.Event, []string, error) {
				asked++
				return []event.Event{saved([]string{"", "the first", "the second"}[asked])}, []string{"m3"}, nil
			},
		})
		must.Do(t, err)
		for range 5 {
			get(t, d, "localhost:1", "/")
		}
		if reports != 1 {
			t.Errorf("the cluster was asked %d times at once", reports)
		}
		time.Sleep(2 * fresh)
		shows(t, d, "/?span=24h", "the first", "the second", "No response from m3: what happens there now is not known",
			`<line class="dark" x1="0%"`, `href="?span=24h" aria-current="true"`)
		if reports != 2 {
			t.Errorf("asked %d times after two seconds, want 2", reports)
		}
	})
}

func TestOnlyByItsOwnName(t *testing.T) {
	d, err := New(Config{
		Report: func(context.Context) *status.Report { return report(t, "healthy") },
		Events: func(context.Context) ([]event.Event, []string, error) { return nil, nil, errors.New("no rights") },
	})
	must.Do(t, err)
	for host, want := range map[string]int{
		"127.0.0.1:9447": http.StatusOK, "127.1.2.3": http.StatusOK, "localhost:80": http.StatusOK, "[::1]:9447": http.StatusOK,
		"evil.example:9447": http.StatusMisdirectedRequest, "127.0.0.1.evil.example": http.StatusMisdirectedRequest, "10.0.0.1:9447": http.StatusMisdirectedRequest, "": http.StatusMisdirectedRequest,
	} {
		for _, path := range []string{"/", "/status.json", "/page.js"} {
			if code, _ := get(t, d, host, path); code != want {
				t.Errorf("%s as %q: %d, want %d", path, host, code, want)
			}
		}
	}
	if code, _ := get(t, d, "localhost", "/doc.go"); code != http.StatusNotFound {
		t.Errorf("another file: %d", code)
	}
	shows(t, d, "/", "The masters&#39; events could not be read: no rights")
}

const evil = `<script>alert(1)</script>"'><img src=x onerror=alert(1)>`

// hostile returns a page whose names, errors and events all contain HTML.
func hostile(t *testing.T) *Dashboard {
	t.Helper()
	r := report(t, "master-lost")
	r.Cluster, r.Masters[0].Name, r.Reasons[0].Text, r.Reasons[0].Hint, r.Unknown[0].Why = evil, evil, evil, evil, evil
	events := []event.Event{
		{Time: r.Time, Master: evil, Source: evil, Unit: evil, Action: evil, Reason: evil, Detail: evil, Result: evil},
		{Time: r.Time, Master: evil, Unit: evil, Action: "ended", Reason: evil},
	}
	d, err := New(Config{
		Report: func(context.Context) *status.Report { return r },
		Events: func(context.Context) ([]event.Event, []string, error) { return nil, []string{evil}, nil },
	})
	must.Do(t, err)
	d.latest, d.asked = snapshot{report: r, events: events, silent: []string{evil}}, time.Now().Add(time.Hour)
	return d
}

// Names, errors and events can contain any text, so they must be escaped.
func TestTextStaysText(t *testing.T) {
	text := shows(t, hostile(t), "/")
	if n := strings.Count(text, "&lt;script&gt;"); n < 8 {
		t.Errorf("it is shown %d times", n)
	}
}

func TestUnknownLooksUnknown(t *testing.T) {
	v := draw(snapshot{report: report(t, "no-quorum")}, "")
	if v.Tone != status.ToneBad || len(v.Masters) != 3 || !v.Masters[1].HoldsUnknown {
		t.Errorf("no quorum: %+v", v)
	}
	for _, c := range v.Masters[1].Cells {
		if (c.Part == "processes" || c.Part == "certificates") && c.Tone != status.ToneUnknown {
			t.Errorf("%s of a silent master: %+v", c.Part, c)
		}
	}
	r := &status.Report{Cluster: "prod", Verdict: status.Down, Masters: []status.Master{{Name: "m1"}}}
	if v := draw(snapshot{report: r}, ""); v.Tone != status.ToneUnknown || len(v.Gauges) != 0 {
		t.Errorf("nothing answers: %+v", v)
	}
}

func TestWhereToTypeIsNoCommand(t *testing.T) {
	for hint, want := range map[string][]step{
		"on another master: hactl status; on m2 and m3: systemctl start hactl-etcd": {{"on another master", "hactl status", true}, {"on m2 and m3", "systemctl start hactl-etcd", true}},
		"start m2; only if it is permanently lost: on m1: hactl recover --lost m2":  {{"", "start m2", false}, {"only if it is permanently lost: on m1", "hactl recover --lost m2", true}},
		"on m2: hactl reset, then hactl join":                                       {{"on m2", "hactl reset", true}, {"then", "hactl join", true}},
		"on m2: hactl restore, with the same backup":                                {{"", "on m2: hactl restore, with the same backup", false}},
		"hactl cert renew":  {{"on any master", "hactl cert renew", true}},
		"make the bucket x": {{"", "make the bucket x", false}},
		"":                  nil,
	} {
		if got := steps(hint, false); !slices.Equal(got, want) {
			t.Errorf("%s: %v, want %v", hint, got, want)
		}
	}
	if got := steps("hactl dev up", true); !slices.Equal(got, []step{{"", "hactl dev up", true}}) {
		t.Errorf("in hactl dev: %v", got)
	}
}

// The token tells which of two holders is the later one.
func TestHoldersAndTokens(t *testing.T) {
	v := draw(snapshot{report: report(t, "healthy")}, "")
	for i, want := range []string{"kube-scheduler · token 4000", "kube-controller-manager · token 4001", ""} {
		if got := strings.Join(v.Masters[i].Holds, ", "); got != want {
			t.Errorf("%s runs %q, want %q", v.Masters[i].Name, got, want)
		}
	}
}

// For each fault, the page shows when it began, its effects, and who repairs it.
func TestWhatIsSaidOfAFault(t *testing.T) {
	r := report(t, "master-lost")
	events := []event.Event{{Time: r.Time.Add(-12 * time.Second), Master: "m1", Unit: "backend:m2", Action: "eject"}}
	c := draw(snapshot{report: r, events: events, silent: []string{"m2"}}, "").Causes
	if len(c) != 1 || c[0].Since != "14:59:48" || len(c[0].Effects) != 1 || !strings.Contains(c[0].Repair, "you must do it") {
		t.Errorf("a lost master: %+v", c)
	}
	r = report(t, "healthy")
	r.APIServers[2].Ready, r.Masters[2].Watchdog.Targets[0].State = status.No, "failing"
	status.Judge(r)
	if c = draw(snapshot{report: r}, "").Causes; len(c) != 1 || c[0].Since != "" || !strings.Contains(c[0].Repair, "restarts it") {
		t.Errorf("an API server that hangs: %+v", c)
	}
	r.Masters[2].Watchdog.Targets[0].Held = true
	status.Judge(r)
	if c = draw(snapshot{report: r}, "").Causes; len(c) != 1 || c[0].Repair != "" {
		t.Errorf("one that is no longer restarted: %+v", c)
	}
}

// A bar is full when nothing is left.
func TestFullBars(t *testing.T) {
	r := report(t, "healthy")
	r.Etcd.Members[1].DBSize = r.Etcd.Quota
	r.Masters[1].Watchdog.Notices = []status.WatchNotice{{Name: "disk:/d", Code: status.CodeDiskLow, NoticeFacts: status.NoticeFacts{FreeMiB: 4, SizeMiB: 100}}}
	r.Masters[2].Certificates[0].DaysLeft = 0
	r.Backups = &status.Backups{Every: 3600, Made: r.Time.Add(-2 * time.Hour)}
	var got []string
	for _, g := range gauges(r) {
		got = append(got, fmt.Sprintf("%s %d %s", g.Name, g.Percent, g.Tone))
	}
	if text := strings.Join(got, ", "); text != "etcd's database 100 bad, disk of m2 96 odd, certificates 100 bad, last backup 100 bad" {
		t.Error(text)
	}
}

// The page says how many more masters may fail, and when etcd will be full.
func TestWhatIsLeft(t *testing.T) {
	for name, want := range map[string]string{"healthy": "One more master", "master-lost": "", "no-quorum": ""} {
		if got := draw(snapshot{report: report(t, name)}, "").Endures; !strings.HasPrefix(got, want) || (want == "") != (got == "") {
			t.Errorf("%s: %q", name, got)
		}
	}
	r := report(t, "healthy")
	r.Etcd.Members[2].Leader = "" // a firewall cuts it off
	if got := faultTolerance(r); got != "" {
		t.Errorf("with two members that have a leader: %q", got)
	}
	r = report(t, "healthy")
	r.APIServers[0].Ready, r.APIServers[1].Ready = status.No, status.No
	if got := faultTolerance(r); got != "" {
		t.Errorf("with one API server left: %q", got)
	}
	for i, days := range []time.Duration{190, 0, 188} { // zero: unknown
		r.Masters[i].OwnEtcd = &status.OwnEtcd{FullIn: status.In(days * 24 * time.Hour)}
	}
	if got := gauges(r)[0].Text; !strings.HasSuffix(got, ", full in about 188 days") {
		t.Error(got)
	}
	if got := meaning(report(t, "no-quorum")); !strings.Contains(got, "As far as this page can see") {
		t.Errorf("a minority takes its view for the truth: %q", got)
	}
}

func TestAddonsAreShown(t *testing.T) {
	d, r := hostile(t), report(t, "healthy")
	d.latest = snapshot{report: r}
	if _, text := get(t, d, "localhost", "/"); strings.Contains(text, "Add-ons") {
		t.Error("a cluster without add-ons has their section")
	}
	r.Addons = []status.Addon{{Name: "dns", State: addons.Degraded, Objects: 6, Ready: 5, Message: evil}}
	status.Judge(r)
	shows(t, d, "/", "an add-on does not", `<td class="bad">degraded`, "5 of 6", "<code>hactl addon ls dns</code>")
}
