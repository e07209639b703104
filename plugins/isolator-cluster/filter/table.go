//go:build linux

package filter

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

const (
	// bufferSize has room for a transaction with a million elements. The kernel allocates only what is used.
	bufferSize = 64 << 20
	// elementsPerMessage keeps a message's element list below netlink's limit of 64 KiB per attribute.
	elementsPerMessage = 512
)

// TableName returns the name of an agent's two tables, one for IPv4 and one for IPv6.
func TableName(instance string) string { return "mezzo-" + instance }

func isOurTable(t *nftables.Table) bool { return strings.HasPrefix(t.Name, TableName("")) }

// table writes an agent's tables. Only its sender field is safe for concurrent use.
type table struct {
	ipv4, ipv6 *nftables.Table
	sets       map[setName]*nftables.Set
	// conn is kept open, because closing it blocks until the kernel has freed deleted objects. It's nil after an error.
	conn *nftables.Conn
	// sender is conn's netlink port ID, which the kernel's notifications carry.
	sender atomic.Uint32
}

func newTable(instance string) *table {
	ipv4 := &nftables.Table{Name: TableName(instance), Family: nftables.TableFamilyIPv4}
	return &table{ipv4: ipv4, ipv6: &nftables.Table{Name: ipv4.Name, Family: nftables.TableFamilyIPv6}, sets: newSets(ipv4)}
}

// transact calls the given function to queue changes, and then sends them to the kernel as one atomic transaction.
func (t *table) transact(queue func() error) error {
	if t.conn == nil {
		conn, err := nftables.New(nftables.AsLasting(), nftables.WithSockOptions(t.prepare))
		if err != nil {
			return fmt.Errorf("connect to nftables: %w", err)
		}
		t.conn = conn
	}
	if err := queue(); err != nil {
		t.close()
		return err
	}
	if err := t.conn.Flush(); err != nil {
		t.close() // it may have unread replies
		return fmt.Errorf("write the nftables table %s: %w", t.ipv4.Name, err)
	}
	return nil
}

func (t *table) prepare(conn *netlink.Conn) error {
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	err = raw.Control(func(fd uintptr) {
		address, _ := unix.Getsockname(int(fd)) //nolint:gosec // it's a descriptor
		if own, ok := address.(*unix.SockaddrNetlink); ok {
			t.sender.Store(own.Pid)
		}
	})
	return errors.Join(err, conn.SetWriteBuffer(bufferSize), conn.SetReadBuffer(bufferSize))
}

func (t *table) close() {
	if t.conn != nil {
		_ = t.conn.CloseLasting() // nothing is waiting to be sent
		t.conn = nil
	}
}

// replace rewrites the tables atomically: each packet sees either the old tables or the new ones.
func (t *table) replace(ipv4, ipv6 []chain, all ...contents) error {
	return t.transact(func() error {
		var err error
		t.queueRemoval()
		t.conn.AddTable(t.ipv4)
		t.conn.AddTable(t.ipv6)
		for _, set := range t.sets {
			err = errors.Join(err, t.conn.AddSet(set, nil))
		}
		for _, c := range all {
			err = errors.Join(err, t.queueElements(c, t.conn.SetAddElements))
		}
		t.queueChains(t.ipv4, ipv4)
		t.queueChains(t.ipv6, ipv6)
		return err
	})
}

func (t *table) update(removed, added contents) error {
	for e := range removed {
		removed[e] = "" // an element is deleted by its key alone
	}
	return t.transact(func() error {
		return errors.Join(t.queueElements(removed, t.conn.SetDeleteElements), t.queueElements(added, t.conn.SetAddElements))
	})
}

func (t *table) remove() error {
	return t.transact(func() error {
		t.queueRemoval()
		return nil
	})
}

func (t *table) queueRemoval() {
	for _, table := range []*nftables.Table{t.ipv4, t.ipv6} {
		t.conn.AddTable(table) // add the table first, because deleting a missing table would fail
		t.conn.DelTable(table)
	}
}

func (t *table) queueChains(table *nftables.Table, chains []chain) {
	for _, c := range chains {
		added := &nftables.Chain{Table: table, Name: c.name}
		if c.hook != nil {
			added.Type, added.Hooknum, added.Priority = c.kind, c.hook, &c.priority
		}
		t.conn.AddChain(added)
	}
	for _, c := range chains {
		for _, r := range c.rules {
			t.conn.AddRule(&nftables.Rule{Table: table, Chain: &nftables.Chain{Name: c.name}, Exprs: r})
		}
	}
}

func (t *table) queueElements(c contents, queue func(*nftables.Set, []nftables.SetElement) error) error {
	bySet := map[setName][]nftables.SetElement{}
	for e, value := range c {
		bySet[e.set] = append(bySet[e.set], nftables.SetElement{Key: []byte(e.key), Val: []byte(value)})
	}
	for name, elements := range bySet {
		for part := range slices.Chunk(elements, elementsPerMessage) {
			if err := queue(t.sets[name], part); err != nil {
				return fmt.Errorf("encode the set %s: %w", name, err)
			}
		}
	}
	return nil
}
