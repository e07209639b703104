// Package announcer keeps a node in ZooKeeper while its master is the leader.
//
// Clients choose the node with the lowest number, and a deposed leader may be unable to remove its node. So a new leader
// replaces the old node in one transaction, which also records the new leader's epoch and ID in the parent node. This record
// fences earlier leaders. It also distinguishes Mezzo's node from the nodes of Mesos masters, which the announcer leaves alone.
//
// The package imports the SDK and a ZooKeeper client.
package announcer

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"path"
	"slices"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/hook"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/address"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/zookeeper"
)

// Config is the plugin's configuration.
type Config struct {
	URL string `config:"url,required,sensitive" doc:"Where to announce the leader: zk://[USER:PASSWORD@]HOST:PORT,HOST:PORT/PATH, or file:///PATH of a file with that."`

	SessionTimeout time.Duration `config:"session_timeout" default:"10s" doc:"How long a leader's node outlasts it if no other master takes over."`
}

var errFenced = errors.New("a later leader has been announced, or another cluster uses this path")

// record identifies the leader that was announced last. It's stored in the parent node.
type record struct {
	Epoch uint64 `json:"epoch"`
	ID    string `json:"id"`
}

type call struct {
	hook.LeadingRequest

	arrived time.Time
}

// Announcer is the hook that announces the leader. It has a ZooKeeper session only while its master is the leader.
type Announcer struct {
	url     zookeeper.URL
	timeout time.Duration
	log     *slog.Logger
	calls   chan call
	stop    context.CancelFunc
	done    chan struct{}
}

// New returns an announcer. It doesn't connect yet, so that a master can start while ZooKeeper is down.
func New(log *slog.Logger, c Config) (*Announcer, error) {
	if c.SessionTimeout < 2*time.Second {
		return nil, sdk.ConfigError(errors.New("it must be at least 2s"), "session_timeout")
	}
	text, err := address.Expand(c.URL)
	if err != nil {
		return nil, sdk.ConfigError(err, "url")
	}
	u, err := zookeeper.Parse(text)
	if err != nil {
		return nil, sdk.ConfigError(err, "url")
	}
	ctx, stop := context.WithCancel(context.Background())
	a := &Announcer{u, c.SessionTimeout, log.With("url", u.String()), make(chan call, 1), stop, make(chan struct{})}
	go a.run(ctx)
	return a, nil
}

// Leading implements hook.LeaderObserver. It never waits for ZooKeeper.
func (a *Announcer) Leading(_ context.Context, r hook.LeadingRequest) error {
	select {
	case a.calls <- call{r, time.Now()}:
	default: // it's safe to drop this call, because the master will call again
	}
	return nil
}

// Close removes the node.
func (a *Announcer) Close() {
	a.stop()
	<-a.done
}

func (a *Announcer) run(ctx context.Context) {
	defer close(a.done)
	var problem string
	report := func(err error) {
		if err == nil {
			problem = ""
		} else if err.Error() != problem && ctx.Err() == nil {
			problem = err.Error()
			a.log.Warn("leader not announced in ZooKeeper; retrying", "error", err)
		}
	}
	for ctx.Err() == nil {
		select {
		case c := <-a.calls:
			a.runSession(ctx, c, report)
		case <-ctx.Done():
		}
	}
}

// runSession handles calls until the master or ZooKeeper has been silent for the session timeout. It gives up on an expired
// session instead of letting the ZooKeeper library reconnect, because the library can't rejoin servers that have lost their data.
func (a *Announcer) runSession(ctx context.Context, c call, report func(error)) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(a.timeout, cancel)
	defer silence.Stop()
	conn, err := a.url.Connect(ctx, a.timeout)
	if err != nil {
		report(err)
		return
	}
	defer conn.Close()
	for s := (session{Announcer: a, conn: conn}); ; {
		err := s.announce(c)
		if report(err); err == nil || errors.Is(err, errFenced) {
			silence.Reset(a.timeout)
		}
		select {
		case c = <-a.calls:
		case <-ctx.Done():
			return
		}
	}
}

type session struct {
	*Announcer

	conn     *zk.Conn
	node, id string    // what this session has announced
	later    record    // the last record with a higher epoch than ours
	seen     time.Time // when later was first read
}

// announce ensures that the calling master has a node in ZooKeeper, and that no other Mezzo master has one.
func (s *session) announce(c call) error {
	if s.node != "" && s.id == c.ID {
		if exists, stat, err := s.conn.Exists(s.node); err != nil || exists && stat.EphemeralOwner == s.conn.SessionID() {
			return err
		}
	}
	data, parent, err := s.conn.Get(s.url.Path)
	if errors.Is(err, zk.ErrNoNode) {
		if err = s.create(s.url.Path); err == nil {
			data, parent, err = s.conn.Get(s.url.Path)
		}
	}
	if err != nil {
		return err
	}
	masters, err := s.url.Masters(s.conn)
	if err != nil {
		return err
	}
	var last record
	_ = json.Unmarshal(data, &last) // ignore the error, because the parent node is empty if it's new or if only Mesos has used it
	held := slices.IndexFunc(masters, func(m zookeeper.Master) bool { return m.ID == last.ID && m.ID != "" })
	if last.Epoch > c.Epoch && (!s.outlasts(last, c) || held >= 0) {
		return errFenced
	}
	data, _ = json.Marshal(record{c.Epoch, c.ID}) // never fails
	steps := []any{
		&zk.CreateRequest{Path: path.Join(s.url.Path, zookeeper.NodePrefix), Data: []byte(c.Info), Acl: s.url.ACL(), Flags: zk.FlagEphemeralSequential},
		&zk.SetDataRequest{Path: s.url.Path, Data: data, Version: parent.Version},
	}
	if held >= 0 {
		steps = append(steps, &zk.DeleteRequest{Path: masters[held].Node, Version: -1})
		masters = slices.Delete(masters, held, held+1)
	}
	results, err := s.conn.Multi(steps...)
	if err != nil {
		return err
	}
	s.node, s.id = results[0].String, c.ID
	s.log.Info("leader announced in ZooKeeper", "node", s.node, "master", c.ID)
	if len(masters) > 0 {
		s.log.Warn("another cluster's masters use this path; clients will choose Mezzo only when those are gone", "first", masters[0].Node)
	}
	return nil
}

// outlasts reports whether this master is still the leader a full session timeout after it first saw a record with a higher
// epoch. A deposed master would have stepped down by then, so in that case, the record must be left over from an earlier cluster.
func (s *session) outlasts(r record, c call) bool {
	if r != s.later {
		s.later, s.seen = r, time.Now()
	}
	return c.arrived.Sub(s.seen) > s.timeout
}

func (s *session) create(node string) error {
	_, err := s.conn.Create(node, []byte{}, zk.FlagPersistent, s.url.ACL())
	if errors.Is(err, zk.ErrNoNode) {
		if err = s.create(path.Dir(node)); err == nil {
			return s.create(node)
		}
	}
	if errors.Is(err, zk.ErrNodeExists) {
		return nil
	}
	return err
}
