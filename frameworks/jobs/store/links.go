package store

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const greetingTime = 3 * time.Second

// greeting is the first message on a connection, in both directions.
type greeting struct {
	// ID is that of the scheduler that is called. A caller that only wants the answer leaves it out.
	ID      string `json:"id"`
	Group   string `json:"group"`
	Applied uint64 `json:"applied"`
	// Address is the answering scheduler's own Raft address. Earlier releases leave it out.
	Address string `json:"address"`
}

func (g greeting) send(conn net.Conn) error {
	data, err := json.Marshal(g) // without a newline, which Raft would get
	if err == nil {
		_, err = conn.Write(data)
	}
	return err
}

func raftAddress(id, address string) raft.ServerAddress {
	return raft.ServerAddress(id + "@" + address)
}

func hostPort(a raft.ServerAddress) string {
	_, address, _ := strings.Cut(string(a), "@")
	return address
}

func (f *folder) dial(ctx context.Context, id, address string) (conn net.Conn, answer greeting, err error) {
	ctx, cancel := context.WithTimeout(ctx, greetingTime)
	defer cancel()
	if conn, err = (&tls.Dialer{Config: f.options.TLS}).DialContext(ctx, "tcp", address); err != nil {
		return nil, answer, err
	}
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if err = (greeting{ID: id, Group: f.group()}).send(conn); err == nil {
		err = json.NewDecoder(conn).Decode(&answer)
	}
	if err != nil || id == "" {
		conn.Close()
	}
	return conn, answer, err
}

// maxConnections limits those of other schedulers, and of callers that haven't shown the key yet.
const maxConnections = 1000

// links implements raft.StreamLayer.
type links struct {
	net.Listener

	store    *Store
	accepted chan net.Conn
	done     <-chan struct{}
	joining  sync.Mutex
}

func newLinks(s *Store, l net.Listener, done <-chan struct{}) *links {
	return &links{Listener: l, store: s, accepted: make(chan net.Conn), done: done}
}

// Addr implements raft.StreamLayer. Raft uses only its text.
func (l *links) Addr() net.Addr { return &net.UnixAddr{Name: string(l.store.self())} }

// Dial implements raft.StreamLayer.
func (l *links) Dial(to raft.ServerAddress, _ time.Duration) (net.Conn, error) {
	id, address, _ := strings.Cut(string(to), "@")
	conn, _, err := l.store.dial(context.Background(), id, address)
	return conn, err
}

// Accept implements raft.StreamLayer.
func (l *links) Accept() (net.Conn, error) {
	if conn, open := <-l.accepted; open {
		return conn, nil
	}
	return nil, net.ErrClosed
}

// serve greets callers until the listener is closed.
func (l *links) serve() {
	var greeters sync.WaitGroup
	defer close(l.accepted)
	defer greeters.Wait()
	for {
		switch conn, err := l.Listener.Accept(); {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil:
			time.Sleep(100 * time.Millisecond) // out of descriptors
		default:
			greeters.Go(func() { l.greet(conn) })
		}
	}
}

// greet passes a connection on to Raft if it's meant for this member of this group.
func (l *links) greet(conn net.Conn) {
	defer time.AfterFunc(greetingTime, func() { conn.Close() }).Stop()
	var call greeting
	if s := l.store; json.NewDecoder(conn).Decode(&call) == nil {
		welcome := call.ID == s.id && l.join(call.Group)
		if (greeting{s.id, s.group(), s.raft.AppliedIndex(), s.options.Address}).send(conn) == nil && welcome {
			select {
			case l.accepted <- conn:
				return
			case <-l.done:
			}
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
