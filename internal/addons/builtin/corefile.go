package builtin

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/config"
)

// corefile returns CoreDNS's configuration. During lameduck a pod that is deleted still answers,
// until every kube-proxy has dropped it. The cluster's names are not cached, so a Service resolves
// as soon as it exists.
//
// CoreDNS takes most plugins only once, so the user's errors, cache and loadbalance replace ours. It asks the
// first forward that matches, so the user's come first.
func corefile(domain string, d config.DNS) string {
	own := directive{block: parseCorefile(d.Plugins)}
	unless := func(plugin string, lines ...string) []string {
		if own.has(plugin) {
			return nil
		}
		return lines
	}
	var forward, extra []string
	if !slices.Contains(d.Forward, config.ForwardNone) {
		if !slices.ContainsFunc(own.block, forwardsAll) {
			forward = []string{"forward . " + cmp.Or(strings.Join(d.Forward, " "), "/etc/resolv.conf") + " {", "    max_concurrent 1000", "}"}
		}
		forward = append(forward, unless("loop", "loop")...)
	}
	if text := strings.TrimSpace(d.Plugins); text != "" {
		extra = strings.Split(text, "\n")
	}
	last := slices.Concat(forward, extra)
	if own.has("forward") {
		last = slices.Concat(extra, forward)
	}
	lines := slices.Concat(
		unless("errors", "errors"),
		[]string{
			"health {", "    lameduck 5s", "}",
			"ready",
			"prometheus :9153",
			"kubernetes " + domain + " in-addr.arpa ip6.arpa {", "    pods insecure", "    fallthrough in-addr.arpa ip6.arpa", "    ttl 30", "}",
		},
		unless("cache", "cache 30 {", "    disable success "+domain, "    disable denial "+domain, "}"),
		unless("loadbalance", "loadbalance"),
		last)
	return strings.TrimSpace(".:53 {\n    "+strings.Join(lines, "\n    ")+"\n}\n"+d.Servers) + "\n"
}

// directive is a line of a Corefile, with its block. At the top level its words are zones.
type directive struct {
	words   []string // at least one
	block   []directive
	cramped bool // its block ends on the line of its last directive
}

func (d directive) has(names ...string) bool {
	return slices.ContainsFunc(d.block, func(below directive) bool { return slices.Contains(names, below.words[0]) })
}

// forwards reports whether d is a forward that lets no name of a zone pass.
func (d directive) forwards(zone string) bool {
	return d.words[0] == "forward" && len(d.words) > 2 && inZone(zone, d.words[1]) && !d.has("except", "next", "next_on_nodata")
}

func forwardsAll(d directive) bool { return d.forwards(".") }

func inZone(name, zone string) bool {
	dotted := func(s string) string { return "." + strings.ToLower(strings.Trim(s, ".")) }
	return zone == "." || strings.HasSuffix(dotted(name), dotted(zone))
}

// corefileToken matches a quoted string, a comment, a plain word or the end of a line.
var corefileToken = regexp.MustCompile(`(?s:"(\\.|[^"\\])*")|#.*|[^\s#]+|\n`)

// parseCorefile splits a Corefile, or the lines of one block, as CoreDNS does. It accepts any text.
func parseCorefile(text string) []directive {
	tokens := corefileToken.FindAllString(text, -1)
	var block func() ([]directive, bool)
	block = func() (all []directive, cramped bool) {
		inLine := false
		for len(tokens) > 0 {
			token, last := tokens[0], len(all)-1
			tokens = tokens[1:]
			switch {
			case token[0] == '#':
			case token == "\n":
				inLine = inLine && strings.HasSuffix(all[last].words[len(all[last].words)-1], ",") && all[last].block == nil
			case token == "}":
				return all, inLine
			case token == "{" && last >= 0:
				all[last].block, all[last].cramped = block()
				inLine = true
			case inLine && all[last].block == nil:
				all[last].words = append(all[last].words, strings.Trim(token, `"`))
			default:
				all, inLine = append(all, directive{words: []string{strings.Trim(token, `"`)}}), true
			}
		}
		return all, false
	}
	all, _ := block()
	return all
}
