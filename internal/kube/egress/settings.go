package egress

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"slices"
)

// Ranges are the addresses that are reached through nodes.
type Ranges []netip.Prefix

// outOfRange is the reason for refusing another address.
const outOfRange = "not in the Service and pod ranges"

// has reports whether target, as HOST:PORT, is in one of the ranges. A host name never is.
func (r Ranges) has(target string) bool {
	at, err := netip.ParseAddrPort(target)
	return err == nil && slices.ContainsFunc(r, func(p netip.Prefix) bool { return p.Contains(at.Addr().Unmap()) })
}

// Settings are what masters publish for their nodes' tunnels, as JSON. Unknown fields are ignored.
type Settings struct {
	Masters []netip.AddrPort `json:"masters"` // where each master accepts tunnels
	Ranges  Ranges           `json:"ranges"`
}

// ReadSettings reads a file with Settings.
func ReadSettings(file string) (Settings, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return Settings{}, err
	}
	var s Settings
	if err := json.Unmarshal(text, &s); err != nil {
		return Settings{}, fmt.Errorf("%s: %w", file, err)
	}
	return s, nil
}
