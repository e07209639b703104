package state

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/zookeeper"
)

// maxNode leaves room for the rest of a request. ZooKeeper hangs up on one of 1 MiB, which would look like a reason to try again.
const maxNode = 1<<20 - 1024

// ZooKeeper says where in ZooKeeper variables are kept.
type ZooKeeper struct {
	Servers string        // HOST:PORT,HOST:PORT, optionally followed by a path that Node is below
	Timeout time.Duration // of the session
	Node    string        // the parent of the variables' nodes
	// With a Scheme, such as "digest", everybody can read new nodes, but only these Credentials can change them.
	Scheme      string
	Credentials []byte
}

// zooKeeper has a node for each variable.
type zooKeeper struct {
	ZooKeeper
	conn     *zk.Conn
	acl      []zk.ACL
	signedIn atomic.Bool // the connection repeats it for new sessions
}

// OpenZooKeeper connects in the background. Operations wait while ZooKeeper is unreachable, or its names don't resolve.
func OpenZooKeeper(c ZooKeeper, log *slog.Logger) (*State, error) {
	z, err := connect(c, log)
	if err != nil {
		return nil, err
	}
	return &State{z}, nil
}

func connect(c ZooKeeper, log *slog.Logger) (*zooKeeper, error) {
	servers, root, _ := strings.Cut(c.Servers, "/")
	c.Node = path.Join("/", root, c.Node)
	conn, _, err := zk.Connect(strings.Split(servers, ","), c.Timeout, zk.WithHostProvider(zookeeper.NewHostProvider()), zk.WithDialer(zookeeper.Dial),
		zk.WithLogger(slog.NewLogLogger(log.Handler(), slog.LevelWarn)), zk.WithLogInfo(false))
	if err != nil {
		return nil, fmt.Errorf("connect to ZooKeeper at %q: %w", c.Servers, err)
	}
	z := &zooKeeper{ZooKeeper: c, conn: conn, acl: zk.WorldACL(zk.PermAll)}
	if c.Scheme != "" {
		z.acl = append(zk.WorldACL(zk.PermRead), zk.AuthACL(zk.PermAll)...)
	}
	return z, nil
}

func (z *zooKeeper) path(name string) string { return strings.TrimSuffix(z.Node, "/") + "/" + name }

func (z *zooKeeper) read(ctx context.Context, name string) (r *record, err error) {
	err = z.retry(ctx, func() error {
		data, stat, err := z.conn.Get(z.path(name))
		if err == nil {
			r = &record{data, stat.Version}
		}
		return err
	})
	return r, err
}

func (z *zooKeeper) names(ctx context.Context) (names []string, err error) {
	err = z.retry(ctx, func() (err error) {
		names, _, err = z.conn.Children(z.Node)
		return err
	})
	slices.Sort(names)
	return names, err
}

// retry repeats a read until ZooKeeper answers. A missing node is no error.
func (z *zooKeeper) retry(ctx context.Context, read func() error) error {
	err := z.repeat(ctx, func() error {
		if err := z.catchUp(); err != nil {
			return err
		}
		return read()
	})
	if errors.Is(err, zk.ErrNoNode) {
		return nil
	}
	return err
}

// repeat repeats a request until ZooKeeper answers.
func (z *zooKeeper) repeat(ctx context.Context, request func() error) error {
	for wait := (backoff.Backoff{First: 50 * time.Millisecond, Last: time.Second}); ctx.Err() == nil; _ = wait.Wait(ctx) {
		if err := request(); !disconnected(err) {
			return err
		}
	}
	return ctx.Err()
}

// catchUp signs in, and waits until the server has all writes. One that lags could make a successful Store look like a conflict.
func (z *zooKeeper) catchUp() error {
	if z.Scheme != "" && !z.signedIn.Load() {
		if err := z.conn.AddAuth(z.Scheme, z.Credentials); err != nil {
			return err
		}
		z.signedIn.Store(true)
	}
	_, err := z.conn.Sync("/")
	return err
}

func (z *zooKeeper) swap(_ context.Context, name string, old *record, data []byte) (err error) {
	switch node := z.path(name); {
	case len(node)+len(data) > maxNode:
		return fmt.Errorf("it has %d bytes; ZooKeeper's limit is %d", len(node)+len(data), maxNode)
	case strings.Contains(name, "/"):
		return errors.New("a name in ZooKeeper can't contain a slash")
	case old == nil:
		err = z.create(node, data)
	case data == nil:
		err = z.conn.Delete(node, old.revision)
	default:
		_, err = z.conn.Set(node, data, old.revision)
	}
	if disconnected(err) || isAny(err, zk.ErrBadVersion, zk.ErrNodeExists, zk.ErrNoNode) {
		return errConflict
	}
	return err
}

// create creates a node and its parents.
func (z *zooKeeper) create(node string, data []byte) error {
	_, err := z.conn.Create(node, data, zk.FlagPersistent, z.acl)
	if errors.Is(err, zk.ErrNoNode) {
		if err = z.create(path.Dir(node), []byte{}); err == nil {
			return z.create(node, data)
		}
	}
	return err
}

func (z *zooKeeper) close() { z.conn.Close() }

func disconnected(err error) bool {
	_, network := errors.AsType[net.Error](err)
	return network || isAny(err, zk.ErrConnectionClosed, zk.ErrNoServer, zk.ErrSessionExpired, zk.ErrSessionMoved)
}

func isAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}
