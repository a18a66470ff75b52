package config

import (
	"errors"
	"net/netip"
	"strings"
)

// DefaultClusterDomain is the default of kubernetes.clusterDomain.
const DefaultClusterDomain = "cluster.local"

// ServiceRanges returns the ranges of ServiceCIDR: one, or with dual stack one of each family, the
// primary family first. k must be valid.
func (k Kubernetes) ServiceRanges() []netip.Prefix { return ranges(k.ServiceCIDR) }

// PodRanges is like ServiceRanges, for ClusterCIDR.
func (k Kubernetes) PodRanges() []netip.Prefix { return ranges(k.ClusterCIDR) }

// DualStack reports whether pods get an address of each family.
func (k Kubernetes) DualStack() bool { return len(k.PodRanges()) > 1 }

// TrimRanges removes the spaces around the commas in the ranges, which Kubernetes' flags do not accept.
func (k *Kubernetes) TrimRanges() {
	for _, list := range []*string{&k.ServiceCIDR, &k.ClusterCIDR} {
		if first, second, two := strings.Cut(*list, ","); two {
			*list = strings.TrimSpace(first) + "," + strings.TrimSpace(second)
		}
	}
}

// ranges returns the ranges in a list with commas; nil if one is invalid.
func ranges(list string) []netip.Prefix {
	var all []netip.Prefix
	for text := range strings.SplitSeq(list, ",") {
		p, err := netip.ParsePrefix(text)
		if err != nil {
			return nil
		}
		all = append(all, p)
	}
	return all
}

// ServiceIP is the first address of the primary service range: the API servers' address inside the
// cluster, which is also in their certificates.
func (k Kubernetes) ServiceIP() (netip.Addr, error) {
	all := k.ServiceRanges()
	if all == nil {
		return netip.Addr{}, &FieldError{Path: "kubernetes.serviceCIDR", Value: k.ServiceCIDR, Err: errors.New("not a range of addresses")}
	}
	return all[0].Masked().Addr().Next(), nil
}

// DNSAddress is the address of the cluster's DNS Service: by convention the tenth of the primary
// service range. ok is false if the range is too small to have one.
func (k Kubernetes) DNSAddress() (a netip.Addr, ok bool) {
	a, err := k.ServiceIP()
	if err != nil {
		return a, false
	}
	for range 9 {
		a = a.Next()
	}
	return a, k.ServiceRanges()[0].Contains(a)
}
