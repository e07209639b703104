package store

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mezzo-cluster/mezzo/internal/cluster/raftfix"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
	"github.com/mezzo-cluster/mezzo/internal/version"
)

const greetingTime = 3 * time.Second

// greeting is the first message on a connection, in both directions.
type greeting struct {
	// ID is that of the scheduler that is called. A caller that only wants the answer leaves it out.
	ID      string `json:"id"`
	Group   string `json:"group"`
	Applied uint64 `json:"applied"`
	// Address is the answering scheduler's own Raft address.
	Address string `json:"address"`
	// About and LogEnd are only in answers.
	About  group.About    `json:"about,omitzero"`
	LogEnd raftfix.LogEnd `json:"log_end,omitzero"`
}

func (f *folder) dial(ctx context.Context, id, address string) (conn net.Conn, answer greeting, err error) {
	ctx, cancel := context.WithTimeout(ctx, greetingTime)
	defer cancel()
	if conn, err = (&tls.Dialer{Config: f.options.TLS}).DialContext(ctx, "tcp", address); err != nil {
		return nil, answer, err
	}
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if err = raftfix.WriteGreeting(conn, greeting{ID: id, Group: f.group()}); err == nil {
		err = raftfix.ReadGreeting(conn, &answer)
	}
	if err = cmp.Or(err, version.CheckPeer("the job scheduler at "+address, answer.About.Version)); err != nil || id == "" {
		conn.Close()
	}
	return conn, answer, err
}

// maxConnections limits those of other schedulers, and of callers that haven't shown the key yet.
const maxConnections = 1000

// links implements raft.StreamLayer.
type links struct {
	*raftfix.Listener

	store   *Store
	joining sync.Mutex
}

// Addr implements raft.StreamLayer. Raft uses only its text.
func (l *links) Addr() net.Addr { return &net.UnixAddr{Name: string(l.store.self())} }

// Dial implements raft.StreamLayer.
func (l *links) Dial(to raft.ServerAddress, _ time.Duration) (net.Conn, error) {
	id, address := raftfix.SplitAddress(to)
	conn, _, err := l.store.dial(context.Background(), id, address)
	return conn, err
}

// greet passes a connection on to Raft if it's meant for this member of this group.
func (l *links) greet(conn net.Conn) {
	defer time.AfterFunc(greetingTime, func() { conn.Close() }).Stop()
	var call greeting
	if s := l.store; raftfix.ReadGreeting(conn, &call) == nil {
		welcome := call.ID == s.id && l.join(call.Group)
		answer := greeting{s.id, s.group(), s.raft.AppliedIndex(), s.options.Address, s.options.about(), s.snapshots.LogEnd()}
		if raftfix.WriteGreeting(conn, answer) == nil && welcome && l.Deliver(conn) {
			return
		}
	}
	conn.Close()
}

// join reports whether this scheduler belongs to a group. A new one belongs to the first that calls it.
func (l *links) join(group string) bool {
	l.joining.Lock()
	defer l.joining.Unlock()
	own := l.store.group()
	return own == group || own == "" && l.store.setGroup(group) == nil
}
