package frontdoor

import (
	"fmt"
	"slices"
	"strings"
)

// section is a frontend, backend or listen section. A backend has no address, and a frontend has no
// servers; toFrontends combines them.
type section struct {
	frontend
	hasAddress bool
	backends   []string // the names of the sections with its servers
}

// ownSettings are about balancing, checking and logging, for which hactl has its own settings.
var ownSettings = []string{
	"balance", "default-server", "description", "fullconn", "hash-type", "http-check", "log", "log-tag", "maxconn",
	"mode", "option", "retries", "tcp-check", "timeout",
}

func readHAProxy(lines []string) []frontend {
	var (
		sections []*section
		current  *section // nil: none, or one that has nothing to do with connections
	)
	for i, line := range lines {
		words := wordsOf(line)
		if len(words) == 0 {
			continue
		}
		if kind := words[0]; slices.Contains(sectionWords, kind) {
			current = nil
			if isProxy := kind == "frontend" || kind == "backend" || kind == "listen"; isProxy && len(words) > 1 {
				current = &section{frontend: frontend{name: kind + " " + words[1], line: i + 1}}
				sections = append(sections, current)
				if len(words) > 2 { // until HAProxy 1.9 the address could be here
					current.bind(words[2])
				}
			}
			continue
		}
		if current != nil && !current.add(words) {
			current.ignored = append(current.ignored, fmt.Sprintf("line %d: %s", i+1, strings.Join(words, " ")))
		}
	}
	return toFrontends(sections)
}

// sectionWords are the keywords that begin a section.
var sectionWords = []string{
	"acme", "backend", "cache", "crt-store", "defaults", "fcgi-app", "frontend", "global", "http-errors", "listen",
	"log-forward", "log-profile", "mailers", "peers", "program", "resolvers", "ring", "traces", "userlist",
}

// add applies a line to the section. It returns false if hactl's configuration has no field for it.
func (s *section) add(words []string) bool {
	switch {
	case slices.Contains(ownSettings, words[0]):
		return true
	case len(words) < 2:
		return false
	case words[0] == "bind":
		return s.bind(words[1])
	case words[0] == "default_backend", words[0] == "use_backend":
		s.backends = append(s.backends, words[1])
		return true
	case words[0] == "server" && len(words) > 2 && !slices.Contains(words[3:], "disabled"):
		at, ok := parseAddress(words[2])
		if ok {
			s.servers = append(s.servers, Server{words[1], at})
		}
		return ok
	}
	return false
}

// bind sets the section's address to the first one in a list, unless it has one. It returns false
// if that leaves something out.
func (s *section) bind(list string) bool {
	first, more, _ := strings.Cut(list, ",")
	at, ok := parseAddress(first)
	if at.Port != 0 && !s.hasAddress {
		s.at, s.hasAddress = at, true
		return ok && more == ""
	}
	return ok && at.Port == s.at.Port // another address of the same machine
}

// toFrontends returns a frontend for each way from an address to servers: the section's own, and those of each
// backend that it uses.
func toFrontends(sections []*section) (frontends []frontend) {
	for _, s := range sections {
		if !s.hasAddress {
			continue
		}
		if len(s.servers) > 0 {
			frontends = append(frontends, s.frontend)
		}
		for _, b := range sections {
			kind, name, _ := strings.Cut(b.name, " ")
			if kind == "frontend" || !slices.Contains(s.backends, name) || len(b.servers) == 0 {
				continue
			}
			f := s.frontend
			f.servers, f.ignored = b.servers, slices.Concat(s.ignored, b.ignored)
			if len(s.backends) > 1 || len(s.servers) > 0 {
				f.name += " with " + b.name
			}
			frontends = append(frontends, f)
		}
	}
	return frontends
}

// wordsOf splits a line into words, without quotes and comments.
func wordsOf(line string) []string {
	words := strings.Fields(line)
	for i, w := range words {
		if strings.HasPrefix(w, "#") {
			return words[:i]
		}
		words[i] = strings.Trim(w, `"'`)
	}
	return words
}
