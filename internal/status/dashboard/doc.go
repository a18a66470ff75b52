// Package dashboard renders the page of `hactl dashboard`, which shows the report of `hactl status`,
// the masters' events, how their metrics have changed, and the nodes.
//
//	Report, Events, Trends, Nodes ──▶ Dashboard (queries them at most once a second, and only while a browser asks)
//	                                   └──▶ view, timeline, plots: pure ──▶ page.html ──▶ browser (reloads every 2 s)
//
// The server renders everything, so the page uses the same words as the table of `hactl status`,
// and works without scripts, too. The page itself changes nothing, but shows which commands to run.
package dashboard
