//go:build browser

package dashboard

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/cdproto/browser"
	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/test/must"
)

// tab is a tab of a real Chromium without a window.
type tab struct {
	context.Context
	t *testing.T
}

// start starts a Chromium, for as long as the test runs.
func start(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := chromedp.NewContext(t.Context())
	t.Cleanup(cancel)
	if err := chromedp.Do(ctx); err != nil {
		t.Fatalf("%v: run this by `make browser`", err)
	}
	return ctx
}

// open opens url in a new tab. Errors in the page's console fail the test.
func open(chromium context.Context, t *testing.T, url string, width int64, scheme string) tab {
	t.Helper()
	ctx, cancel := chromedp.NewContext(chromium)
	t.Cleanup(cancel)
	b := tab{ctx, t}
	must.Do(t, chromedp.Listen(ctx, func(e any) {
		switch e := e.(type) {
		case *runtime.EventExceptionThrown:
			t.Errorf("the page's script failed: %v", e.ExceptionDetails)
		case *log.EventEntryAdded:
			if !strings.Contains(e.Entry.Text, "status of 502") { // which a test answers on purpose
				t.Errorf("the browser complains: %s", e.Entry.Text)
			}
		}
	}))
	b.do(chromedp.EmulateViewport(width, 900), chromedp.Func(func(ctx context.Context, at *chromedp.Target) error {
		_, err := cdp.Call(ctx, at, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
			Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}},
		})
		return err
	}), chromedp.Navigate(url))
	return b
}

func (b tab) do(steps ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	must.Do(b.t, chromedp.Do(b, steps...))
}

// value evaluates an expression in the page.
func value[T any](b tab, expression string) T {
	b.t.Helper()
	v, err := chromedp.Run(b, chromedp.Evaluate[T](expression, chromedp.EvalAwaitPromise))
	if err != nil {
		b.t.Fatalf("%s: %v", expression, err)
	}
	return v
}

// until waits until an expression is true in the page.
func (b tab) until(expression string) {
	b.t.Helper()
	if _, err := chromedp.Run(b, chromedp.Poll[bool](expression)); err != nil {
		b.t.Fatalf("%s: %v", expression, err)
	}
}

// click clicks the middle of an element, which an expression returns.
func (b tab) click(element string) {
	b.t.Helper()
	at := value[[]float64](b, `(() => { const e = `+element+`; e.scrollIntoView({ block: "center" });
		const { left, right, top, bottom } = e.getBoundingClientRect(); return [(left + right) / 2, (top + bottom) / 2] })()`)
	b.do(chromedp.MouseClickXY(at[0], at[1]))
}

// serve serves the page of a prepared state.
func serve(t *testing.T, state prepared) string {
	t.Helper()
	d, err := New(Config{
		Report: func(context.Context) *status.Report { return state.report },
		Events: func(context.Context) ([]event.Event, []string, error) { return nil, nil, nil },
	})
	must.Do(t, err)
	d.latest, d.asked = snapshot{report: state.report, events: state.events, silent: state.silent(), trends: state.trends(), nodes: nodeList{all: state.nodes}}, time.Now().Add(time.Hour)
	server := httptest.NewServer(d.Handler())
	t.Cleanup(server.Close)
	return server.URL
}

// In each state, users can open each master, ask what happened at each mark, and copy each command,
// on a phone and on a monitor. Updates of the page keep what they have opened.
func TestClickedThrough(t *testing.T) {
	chromium := start(t)
	for i, state := range preparedStates(t) {
		t.Run(state.name, func(t *testing.T) {
			url, width := serve(t, state), []int64{400, 1600}[i%2]
			b := open(chromium, t, url, width, "light")
			masters := value[int](b, `document.querySelectorAll("article summary").length`)
			if known := len(state.report.Masters) - len(state.silent()); masters != known {
				t.Errorf("%d masters can be opened, want %d", masters, known)
			}
			for m := range masters {
				b.click(fmt.Sprintf(`document.querySelectorAll("article summary")[%d]`, m))
			}
			marks := value[int](b, `document.querySelectorAll(".lane text").length`)
			for m := range marks {
				mark := fmt.Sprintf(`document.querySelectorAll(".lane text")[%d]`, m)
				b.click(mark)
				if got, want := value[string](b, `document.querySelector(".told").textContent`), value[string](b, mark+`.querySelector("title").textContent`); !strings.HasSuffix(got, "\n"+want) {
					t.Errorf("a click on mark %d tells %q, want %q", m, got, want)
				}
			}
			if marks == 0 {
				t.Error("nothing happened")
			}
			b.do(chromedp.Func(func(ctx context.Context, at *chromedp.Target) error {
				_, err := cdp.Call(ctx, at, browser.SetPermission, browser.SetPermissionParams{
					Permission: &browser.PermissionDescriptor{Name: "clipboard-read"}, Setting: browser.PermissionSettingGranted, Origin: url,
				})
				return err
			}))
			for c := range value[int](b, `document.querySelectorAll(".next button").length`) {
				button := fmt.Sprintf(`document.querySelectorAll(".next button")[%d]`, c)
				b.click(button)
				b.until(button + `.textContent == "copied"`)
				if got, want := value[string](b, `navigator.clipboard.readText()`), value[string](b, button+`.previousElementSibling.textContent`); got != want {
					t.Errorf("copied %q, want %q", got, want)
				}
			}
			// Pretend that everything has changed since the page was loaded.
			b.do(chromedp.Evaluate[chromedp.Void](`document.querySelectorAll("section").forEach((part) => { part.old = true; part.dataset.shown = "" })`))
			b.until(`![...document.querySelectorAll("section")].some((part) => part.old)`)
			if open := value[int](b, `document.querySelectorAll("article details[open]").length`); open != masters {
				t.Errorf("after an update, %d masters are open, want %d", open, masters)
			}
			if value[string](b, `document.querySelector(".told").textContent`) == "" {
				t.Error("after an update, the page does not say any more what happened at the mark")
			}
			for _, width = range []int64{1600, 400} { // with all that was opened
				b.do(chromedp.EmulateViewport(width, 900))
				if got := value[int64](b, `document.documentElement.scrollWidth`); got > width {
					t.Errorf("the page is %d px wide in a window of %d", got, width)
				}
			}
		})
	}
}

// A young cluster's first event is near the left end of its timeline, and its address and nodes are there.
func TestYoungCluster(t *testing.T) {
	b := open(start(t), t, serve(t, young(t)), 1600, "light")
	if x := value[float64](b, `parseFloat(document.querySelector(".lane text").getAttribute("x"))`); x > 50 {
		t.Errorf("the first %v %% of the timeline are empty", x)
	}
	for id, want := range map[string]string{"address": "virtual IP 10.245.1.10 on m2", "nodes": "3 of 4 ready"} {
		if got := value[string](b, `document.getElementById("`+id+`").innerText`); !strings.Contains(strings.Join(strings.Fields(got), " "), want) {
			t.Errorf("the section %s says %q, want %q", id, got, want)
		}
	}
}

// Users' text is neither markup nor script, also after the page's own script has put it there again.
func TestTextStaysTextInABrowser(t *testing.T) {
	server := httptest.NewServer(hostile(t).Handler())
	defer server.Close()
	b := open(start(t), t, server.URL, 400, "light")
	b.do(chromedp.Evaluate[chromedp.Void](`document.querySelectorAll("section").forEach((part) => { part.old = true; part.dataset.shown = "" })`))
	b.until(`![...document.querySelectorAll("section")].some((part) => part.old)`)
	b.click(`document.querySelector(".lane text")`)
	if n := value[int](b, `document.images.length + document.scripts.length`); n != 1 {
		t.Errorf("there are %d images and scripts, want only the page's own script", n)
	}
	if told := value[string](b, `document.querySelector(".told").textContent`); !strings.Contains(told, evil) {
		t.Errorf("a click tells %q", told)
	}
}

// Everything that can be clicked can also be reached and used with the keyboard, and shows when it
// has the focus.
func TestKeyboardAlone(t *testing.T) {
	const controls = `[...document.querySelectorAll("a, button, summary")].filter((e) => e.checkVisibility())`
	chromium := start(t)
	for _, state := range preparedStates(t) {
		if state.name != "master-lost" && state.name != "no-quorum" {
			continue
		}
		t.Run(state.name, func(t *testing.T) {
			b := open(chromium, t, serve(t, state), 1600, "dark")
			all := value[int](b, controls+`.length`)
			for i := range all {
				b.do(chromedp.KeyEvent(kb.Tab))
				if !value[bool](b, fmt.Sprintf(`%s[%d] === document.activeElement && getComputedStyle(document.activeElement).outlineStyle == "solid"`, controls, i)) {
					t.Errorf("after %d times Tab, %s is chosen", i+1, value[string](b, `document.activeElement.outerHTML`))
				}
				if value[bool](b, `document.activeElement.matches("article summary")`) {
					b.do(chromedp.KeyEvent(kb.Enter))
					b.until(`document.activeElement.parentElement.open`)
				}
			}
			if all < 6 {
				t.Errorf("only %d things can be chosen", all)
			}
			b.do(chromedp.Evaluate[chromedp.Void](`document.querySelector("nav a").focus()`), chromedp.KeyEvent(kb.Enter),
				chromedp.WaitReady(chromedp.CSS(`nav [href="?span=1h"][aria-current]`)))
		})
	}
}

// The page shows changes of the cluster without being reloaded, and says when it cannot.
func TestPageIsLive(t *testing.T) {
	var lost atomic.Bool
	d, err := New(Config{
		Report: func(context.Context) *status.Report {
			if lost.Load() {
				return report(t, "master-lost")
			}
			return report(t, "healthy")
		},
		Events: func(context.Context) ([]event.Event, []string, error) { return night(time.Now()), nil, nil },
	})
	must.Do(t, err)
	var all atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if all.Load() {
			http.Error(w, "No master responds.", http.StatusBadGateway)
			return
		}
		d.Handler().ServeHTTP(w, r)
	}))
	defer server.Close()
	b := open(start(t), t, server.URL, 1600, "light")
	b.until(`document.querySelector("h1").textContent == "prod is healthy"`)
	lost.Store(true)
	b.until(`document.querySelector("h1").textContent == "prod is degraded" && document.title == "prod · degraded" && document.body.textContent.includes("nothing responds on m2")`)
	all.Store(true)
	b.until(`document.getElementById("lost").innerText.endsWith("is from then. No master responds.")`)
}

// The connections flow for a moment, also if the page is updated then, and not for people who want no
// motion.
func TestFlowsForAMoment(t *testing.T) {
	const move = `document.getAnimations().length > 0`
	b := open(start(t), t, serve(t, preparedStates(t)[0]), 400, "light")
	b.until(move)
	b.until(`!(` + move + `)`)
	b.do(chromedp.Evaluate[chromedp.Void](`document.getElementById("flows").dataset.shown = ""`))
	b.until(`document.getElementById("flows").dataset.shown != ""`)
	if value[bool](b, move) {
		t.Error("they flow again after an update")
	}
	b.do(chromedp.Func(func(ctx context.Context, at *chromedp.Target) error {
		_, err := cdp.Call(ctx, at, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
			Features: []*emulation.MediaFeature{{Name: "prefers-reduced-motion", Value: "reduce"}},
		})
		return err
	}), chromedp.Reload())
	if value[bool](b, move+` || document.querySelector(".motion").checkVisibility()`) {
		t.Error("they flow for somebody who wants no motion")
	}
}

// Takes screenshots for people, in the widths of a phone and a monitor, in light and dark mode.
// HACTL_SCREENSHOTS is their directory. Without it, the test only checks that each state can be
// captured. answers.txt lists the faults that a reader should recognize in them.
func TestScreenshots(t *testing.T) {
	dir := os.Getenv("HACTL_SCREENSHOTS")
	all := dir != ""
	if !all {
		dir = t.TempDir()
	}
	looks := []struct {
		name, scheme string
		width        int64
	}{{"screen-day", "light", 1600}, {"phone-day", "light", 400}, {"screen-night", "dark", 1600}, {"phone-night", "dark", 400}}
	chromium := start(t)
	var answers strings.Builder
	for i, state := range preparedStates(t) {
		url := serve(t, state)
		for k, l := range looks {
			if !all && k != i%len(looks) {
				continue
			}
			picture, err := chromedp.Run(open(chromium, t, url, l.width, l.scheme), chromedp.FullScreenshot(100))
			if err != nil || len(picture) < 10000 {
				t.Fatalf("%s: %d bytes, %v", state.name, len(picture), err)
			}
			must.Do(t, os.WriteFile(filepath.Join(dir, state.name+"-"+l.name+".png"), picture, 0o600))
		}
		fmt.Fprintf(&answers, "%s: %s\n", state.name, state.broken)
	}
	must.Do(t, os.WriteFile(filepath.Join(dir, "answers.txt"), []byte(answers.String()), 0o600))
}
