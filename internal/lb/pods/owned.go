//go:build linux

package pods

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// tableOwner is NFT_TABLE_F_OWNER.
const tableOwner = 2

// owned is an nftables table that only the socket that created it can change, and that ends with that socket.
type owned struct {
	conn   *nftables.Conn
	socket *netlink.Conn // conn's
	table  *nftables.Table
}

func newOwned(name string, family nftables.TableFamily) (o owned, err error) {
	o.table = &nftables.Table{Name: name, Family: family}
	o.conn, err = nftables.New(nftables.AsLasting(), nftables.WithSockOptions(func(c *netlink.Conn) error { o.socket = c; return nil }))
	if err != nil {
		return o, err
	}
	if err := createOwned(o.socket, o.table); err != nil {
		return o, errors.Join(err, o.close())
	}
	return o, nil
}

// createOwned creates a table with the flag tableOwner, which package nftables does not send.
func createOwned(socket *netlink.Conn, t *nftables.Table) error {
	attributes, err := netlink.MarshalAttributes([]netlink.Attribute{
		{Type: unix.NFTA_TABLE_NAME, Data: []byte(t.Name + "\x00")},
		{Type: unix.NFTA_TABLE_FLAGS, Data: binary.BigEndian.AppendUint32(nil, tableOwner)},
	})
	if err != nil {
		return err
	}
	batch := []byte{unix.AF_UNSPEC, unix.NFNETLINK_V0, 0, unix.NFNL_SUBSYS_NFTABLES}
	if _, err := socket.SendMessages([]netlink.Message{
		{Header: netlink.Header{Type: unix.NFNL_MSG_BATCH_BEGIN, Flags: netlink.Request}, Data: batch},
		{
			Header: netlink.Header{Type: unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_NEWTABLE, Flags: netlink.Request | netlink.Acknowledge | netlink.Create},
			Data:   append([]byte{byte(t.Family), unix.NFNETLINK_V0, 0, 0}, attributes...),
		},
		{Header: netlink.Header{Type: unix.NFNL_MSG_BATCH_END, Flags: netlink.Request}, Data: batch},
	}); err != nil {
		return err
	}
	_, err = socket.Receive()
	return err
}

// close removes the table.
func (o owned) close() error { return o.conn.CloseLasting() }

// chain adds a chain with a hook to the next transaction, and add a rule.
func (o owned) chain(name string, kind nftables.ChainType, hook *nftables.ChainHook, priority nftables.ChainPriority) *nftables.Chain {
	return o.conn.AddChain(&nftables.Chain{Table: o.table, Name: name, Type: kind, Hooknum: hook, Priority: &priority})
}

func (o owned) add(c *nftables.Chain, parts ...[]expr.Any) {
	o.conn.AddRule(&nftables.Rule{Table: o.table, Chain: c, Exprs: slices.Concat(parts...)})
}
