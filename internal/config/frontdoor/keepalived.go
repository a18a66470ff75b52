package frontdoor

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// readKeepalived returns the addresses that keepalived moves between machines, and the frontends of
// its balancer, the one in the kernel (IPVS).
func readKeepalived(lines []string) (frontends []frontend, virtual, ignored []string) {
	var (
		blocks []string // the first words of the blocks around the line, from outside to inside
		before []string // the last statement; a brace on the next line may make it the head of a block
		braces = strings.NewReplacer("{", " { ", "}", " } ")
	)
	for i, line := range lines {
		if at := strings.IndexAny(line, "#!"); at >= 0 {
			line = line[:at]
		}
		statement := func(words []string) {
			if len(words) == 0 {
				return
			}
			before = words
			if strings.HasPrefix(words[0], "include") {
				ignored = append(ignored, fmt.Sprintf("line %d: %s: give hactl those files, too", i+1, strings.Join(words, " ")))
				return
			}
			if len(blocks) == 0 || !slices.Contains(addressBlocks, blocks[len(blocks)-1]) {
				return
			}
			address, _, _ := strings.Cut(words[0], "/")
			if a, err := netip.ParseAddr(address); err == nil {
				if !slices.Contains(virtual, a.String()) {
					virtual = append(virtual, a.String())
				}
				return
			}
			ignored = append(ignored, fmt.Sprintf("line %d: %s, which is no address", i+1, words[0]))
		}
		var words []string
		for w := range strings.FieldsSeq(braces.Replace(line)) {
			switch w {
			case "{":
				if len(words) > 0 {
					before = words
				}
				words = nil
				blocks = append(blocks, first(before))
				frontends = openBlock(frontends, before, i+1)
			case "}":
				statement(words)
				words = nil
				blocks = blocks[:max(len(blocks)-1, 0)]
			default:
				words = append(words, w)
			}
		}
		statement(words)
	}
	return slices.DeleteFunc(frontends, func(f frontend) bool { return len(f.servers) == 0 }), virtual, ignored
}

// addressBlocks are the blocks in which each line begins with an address.
var addressBlocks = []string{"virtual_ipaddress", "virtual_ipaddress_excluded"}

// openBlock handles the words before an opening brace. "virtual_server ADDRESS PORT" adds a
// frontend, and "real_server ADDRESS PORT" in it adds a server to the last one.
func openBlock(frontends []frontend, words []string, line int) []frontend {
	if len(words) != 3 {
		return frontends
	}
	at, ok := parseAddress("[" + words[1] + "]:" + words[2])
	switch {
	case !ok:
	case words[0] == "virtual_server":
		name := strings.Join(words, " ")
		return append(frontends, frontend{name: name, line: line, at: at, ignored: []string{
			fmt.Sprintf("line %d: %s: remove it from keepalived's file, or the kernel will keep balancing instead of hactl", line, name),
		}})
	case words[0] == "real_server" && len(frontends) > 0:
		f := &frontends[len(frontends)-1]
		f.servers = append(f.servers, Server{HostPort: at})
	}
	return frontends
}

func first(words []string) string {
	if len(words) == 0 {
		return ""
	}
	return words[0]
}
