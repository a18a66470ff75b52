//go:build linux

package pods

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	socket "github.com/mdlayher/netlink"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/sleep"
)

const (
	// flannelPrefix begins the names of flannel's devices, whatever their VNI and family.
	flannelPrefix = "flannel"
	// rereadAfter is the shortest pause between two readings of the overlay.
	rereadAfter = 100 * time.Millisecond
)

// overlay is the pod network, as this node's kernel has it. flannel has written the other nodes' addresses into its
// devices' forwarding tables, so they are known without credentials, and while the API is down.
type overlay struct {
	devices []device
	senders map[sender]bool
	peers   map[peer]bool
}

// device is one of flannel's, and takes the datagrams with its port and VNI.
type device struct {
	index, port, vni int
	mac              string
}

// sender is a node's address, and an interface on which its packets may arrive.
type sender struct {
	link    int
	address netip.Addr
}

// filterVXLAN keeps the filter until ctx ends. After an error it removes the filter, which would lock new nodes out.
func filterVXLAN(ctx context.Context, cfg Config, report func(slog.Level, string)) error {
	f, err := newFilter()
	if err != nil {
		return fmt.Errorf("create the nftables table %s, which needs Linux 5.13: %w", filterName, err)
	}
	defer f.close()
	for last := (overlay{}); err == nil && ctx.Err() == nil; {
		last, err = f.update(ctx, cfg, last, report)
	}
	if err != nil {
		return fmt.Errorf("filter VXLAN: %w", err)
	}
	return nil
}

// update reads the overlay, fits the filter to it, and waits until it may be out of date.
func (f *filter) update(ctx context.Context, cfg Config, last overlay, report func(slog.Level, string)) (overlay, error) {
	// With a subscription of its own, a reading answers all the changes that have queued up.
	changes, err := socket.Dial(unix.NETLINK_ROUTE, &socket.Config{Groups: unix.RTMGRP_LINK | unix.RTMGRP_NEIGH})
	if err != nil {
		return last, err
	}
	defer changes.Close()
	state := "VXLAN only from nodes"
	now, err := readOverlay(cfg.VXLANSenders, f.senders)
	switch {
	case errors.Is(err, netlink.ErrDumpInterrupted):
		sleep.For(ctx, rereadAfter)
		return last, nil
	case errors.Is(err, fs.ErrNotExist):
		state = "VXLAN is open until the masters have published its senders"
	case err != nil:
		return last, err
	}
	// A reading can miss an entry while another is deleted, so a sender stays until two have missed it.
	both := map[sender]bool{}
	maps.Copy(both, last.senders)
	maps.Copy(both, now.senders)
	if begins := last.senders == nil; begins && len(now.peers) > 0 {
		if err := f.survey(ctx, both, now.peers); err != nil {
			return last, err
		}
	}
	due, next := f.due(now.peers, cmp.Or(cfg.rereadEvery, 10*time.Second))
	if err := errors.Join(f.admit(now.devices, both), f.ping(due)); err != nil {
		return last, err
	}
	report(slog.LevelInfo, state)
	sleep.For(ctx, rereadAfter)
	now.awaitChange(ctx, changes, next)
	return now, nil
}

// awaitChange returns when o may be out of date, after the limit, or when ctx ends.
func (o overlay) awaitChange(ctx context.Context, changes *socket.Conn, limit time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = changes.SetReadDeadline(time.Now()) })()
	matters := func(m socket.Message) bool {
		index := int(binary.NativeEndian.Uint32(m.Data[4:])) // in the headers of both links and neighbours
		return bytes.Contains(m.Data, []byte(flannelPrefix)) || slices.ContainsFunc(o.devices, func(d device) bool { return d.index == index })
	}
	for {
		if messages, err := changes.Receive(); err != nil || slices.ContainsFunc(messages, matters) { // also if some were lost
			return
		}
	}
}

// readOverlay adds the senders in the file to those that flannel announces.
func readOverlay(file string, admitted map[sender]bool) (o overlay, err error) {
	var unannounced []netip.Addr
	text, err := os.ReadFile(file)
	if err != nil {
		return o, err
	}
	if err := json.Unmarshal(text, &unannounced); err != nil {
		return o, fmt.Errorf("%s: %w", file, err)
	}
	devices, err := flannelDevices()
	if err != nil {
		return o, err
	}
	own, err := netlink.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil {
		return o, err
	}
	o.senders, o.peers = map[sender]bool{}, map[peer]bool{}
	for _, v := range devices {
		o.devices = append(o.devices, device{v.Index, v.Port, v.VxlanId, string(v.HardwareAddr)})
		links := []int{v.VtepDevIndex}
		for _, a := range own { // interfaces in one subnet answer ARP for each other
			if a.LinkIndex != v.VtepDevIndex && a.Contains(v.SrcAddr) {
				links = append(links, a.LinkIndex)
			}
		}
		entries, err := netlink.NeighList(v.Index, unix.AF_BRIDGE)
		if err != nil {
			return o, err
		}
		neighbours, err := netlink.NeighList(v.Index, netlink.FAMILY_ALL)
		if err != nil {
			return o, err
		}
		announced := map[string]bool{} // by hardware address
		for _, e := range entries {
			if a, _ := netip.AddrFromSlice(e.IP); e.State&netlink.NUD_PERMANENT != 0 { // with flannel's Learning, a stranger's ping leaves an entry
				o.add(slices.Concat(links, uplinks(a.Unmap(), true, admitted)), a.Unmap())
				announced[string(e.HardwareAddr)] = true
			}
		}
		for _, n := range neighbours {
			if a, ok := netip.AddrFromSlice(n.IP); ok && announced[string(n.HardwareAddr)] {
				o.peers[peer{v.Index, a.Unmap()}] = true
			}
		}
		for _, a := range unannounced {
			o.add(slices.Concat(links, uplinks(a, false, admitted)), a)
		}
	}
	return o, nil
}

func flannelDevices() (devices []*netlink.Vxlan, err error) {
	links, err := netlink.LinkList()
	for _, l := range links {
		if v, ok := l.(*netlink.Vxlan); ok && strings.HasPrefix(v.Name, flannelPrefix) {
			devices = append(devices, v)
		}
	}
	return devices, err
}

// VXLANSources returns the addresses from which flannel's devices send.
func VXLANSources() (sources []netip.Addr, err error) {
	devices, err := flannelDevices()
	for _, v := range devices {
		if a, ok := netip.AddrFromSlice(v.SrcAddr); ok {
			sources = append(sources, a.Unmap())
		}
	}
	return sources, err
}

// add admits a node's address on the links.
func (o overlay) add(links []int, a netip.Addr) {
	for _, link := range links {
		if a.IsValid() {
			o.senders[sender{link, a}] = true
		}
	}
}

// uplinks returns the interfaces of the route to a node's address. If the address is private, it leaves out what may
// be the Internet: a route's only router, and the default route unless flannel announces the address.
func uplinks(a netip.Addr, announced bool, admitted map[sender]bool) (links []int) {
	routes, _ := netlink.RouteGetWithOptions(a.AsSlice(), &netlink.RouteGetOptions{FIBMatch: true}) // there may be none
	for _, r := range routes {
		if isDefault := r.Dst != nil && r.Dst.IP.IsUnspecified(); isDefault && a.IsPrivate() && !announced {
			continue
		}
		for _, hop := range r.MultiPath { // a ping would only show one of them
			links = append(links, hop.LinkIndex)
		}
		doubtful := r.Gw != nil && a.IsPrivate() && !admitted[sender{r.LinkIndex, a}] // the survivor of several uplinks stays
		if r.LinkIndex != 0 && !doubtful {
			links = append(links, r.LinkIndex)
		}
	}
	return links
}
