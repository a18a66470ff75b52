package clusterid

import "strings"

// labelDomain never resolves (RFC 2606).
const labelDomain = ".generation.hactl.invalid"

// Label returns the DNS name that stands for a cluster ID in a certificate.
func Label(id string) string { return id + labelDomain }

// Among returns the cluster ID whose Label is among names, or "".
func Among(names []string) string {
	for _, name := range names {
		if id, ok := strings.CutSuffix(name, labelDomain); ok {
			return id
		}
	}
	return ""
}
