// Package zookeeper finds the leading master at a zk:// URL. As in Mesos, each announced master has a sequential node
// that holds its MasterInfo as JSON. The master whose node has the lowest number is the leader.
//
// It imports a ZooKeeper client and the standard library.
package zookeeper

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/mezzo-cluster/mezzo/sdk/mesos/address"
)

const (
	// Scheme is the prefix of a ZooKeeper URL.
	Scheme = "zk://"
	// NodePrefix is the prefix of a master node's name. ZooKeeper appends ten digits.
	NodePrefix = "json.info_"
	// timeout limits a search for the leader.
	timeout = 5 * time.Second
)

// ErrNoLeader means that ZooKeeper is reachable, but no master has a node there.
var ErrNoLeader = errors.New("no leader is announced there; the masters need the plugin hook-zookeeper with the same path")

// URL is a parsed zk://[USER:PASSWORD@]HOST[:PORT],.../PATH. Printing it doesn't show the credentials.
type URL struct {
	Servers []string
	Path    string

	credentials string // USER:PASSWORD, for ZooKeeper's "digest" authentication scheme
}

// Parse parses a zk:// URL. As in Mesos, there's no percent-encoding. Errors never quote the URL, because it may contain a password.
func Parse(text string) (URL, error) {
	const want = "; want zk://[USER:PASSWORD@]HOST:PORT,HOST:PORT/PATH"
	rest, ok := strings.CutPrefix(strings.TrimSpace(text), Scheme)
	servers, node, _ := strings.Cut(rest, "/")
	u := URL{Path: path.Join("/", node)}
	if at := strings.LastIndex(servers, "@"); at >= 0 {
		u.credentials, servers = servers[:at], servers[at+1:]
	}
	switch {
	case !ok:
		return URL{}, errors.New("ZooKeeper URL has another scheme" + want)
	case u.Path == "/":
		return URL{}, errors.New("ZooKeeper URL has no path" + want)
	case strings.Contains(node, "@"):
		return URL{}, errors.New("ZooKeeper URL has a slash in its credentials, or an @ in its path" + want)
	}
	for server := range strings.SplitSeq(servers, ",") {
		if server = strings.TrimSpace(server); !strings.Contains(server, ":") {
			server += ":2181"
		}
		if _, err := address.Parse(server, "http"); err != nil {
			return URL{}, errors.New("ZooKeeper URL has an invalid server" + want)
		}
		u.Servers = append(u.Servers, server)
	}
	return u, nil
}

// String returns the URL without its credentials.
func (u URL) String() string { return Scheme + strings.Join(u.Servers, ",") + u.Path }

// ACL returns Mesos's permissions for new nodes. If the URL has credentials, anyone can read a node, but only its creator can change it.
func (u URL) ACL() []zk.ACL {
	if u.credentials == "" {
		return zk.WorldACL(zk.PermAll)
	}
	return append(zk.WorldACL(zk.PermRead), zk.AuthACL(zk.PermAll)...)
}

// Connect connects to ZooKeeper and authenticates. When ctx ends, the connection is closed, and any pending requests fail.
func (u URL) Connect(ctx context.Context, sessionTimeout time.Duration) (*zk.Conn, error) {
	hosts := &hostProvider{lookUp: net.DefaultResolver.LookupHost, servers: u.Servers}
	if err := hosts.resolve(ctx); err != nil {
		return nil, err
	}
	conn, _, err := zk.Connect(u.Servers, sessionTimeout,
		zk.WithHostProvider(hosts), zk.WithDialer(Dial), zk.WithLogger(log.New(io.Discard, "", 0)), zk.WithMaxConnBufferSize(64<<10))
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, conn.Close)
	if u.credentials != "" {
		if err := conn.AddAuth("digest", []byte(u.credentials)); err != nil {
			conn.Close()
			return nil, err
		}
	}
	return conn, nil
}

// Master describes a Mesos master, as announced in its ZooKeeper node.
type Master struct {
	// Node is the node's path.
	Node    string `json:"-"`
	ID      string `json:"id"`
	Address struct {
		Hostname string `json:"hostname"`
		IP       string `json:"ip"`
		Port     int    `json:"port"`
	} `json:"address"`
}

// Masters returns the announced masters, the leader first.
func (u URL) Masters(conn *zk.Conn) (all []Master, _ error) {
	names, _, err := conn.Children(u.Path)
	if err != nil && !errors.Is(err, zk.ErrNoNode) {
		return nil, err
	}
	slices.Sort(names)
	for _, name := range names {
		if !strings.HasPrefix(name, NodePrefix) {
			continue
		}
		m := Master{Node: path.Join(u.Path, name)}
		data, _, err := conn.Get(m.Node)
		if err != nil && !errors.Is(err, zk.ErrNoNode) {
			return nil, err
		}
		if json.Unmarshal(data, &m) == nil {
			all = append(all, m)
		}
	}
	return all, nil
}

// Leader returns the leader's HOST:PORT addresses, one with its hostname and one with its IP address. It asks all
// ZooKeeper servers at once, so that an unresponsive server causes no delay.
func (u URL) Leader(ctx context.Context) (addresses []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	type answer struct {
		addresses []string
		err       error
	}
	answers := make(chan answer, len(u.Servers))
	for _, server := range u.Servers {
		go func() {
			addresses, err := URL{[]string{server}, u.Path, u.credentials}.ask(ctx)
			answers <- answer{addresses, err}
		}()
	}
	for range u.Servers {
		a := <-answers
		if a.err == nil || errors.Is(a.err, ErrNoLeader) {
			return a.addresses, a.err
		}
		err = cmp.Or(err, a.err)
	}
	return nil, fmt.Errorf("ask ZooKeeper for the leader: %w", err)
}

func (u URL) ask(ctx context.Context) (addresses []string, _ error) {
	conn, err := u.Connect(ctx, timeout)
	if err != nil {
		return nil, err
	}
	defer conn.Close() // don't rely on the background close: a command may exit first
	masters, err := u.Masters(conn)
	if err != nil || len(masters) == 0 {
		return nil, cmp.Or(err, ErrNoLeader)
	}
	a := masters[0].Address
	for _, host := range slices.Compact([]string{a.Hostname, a.IP}) {
		if host != "" && !net.ParseIP(host).IsUnspecified() {
			addresses = append(addresses, net.JoinHostPort(host, strconv.Itoa(a.Port)))
		}
	}
	if len(addresses) == 0 {
		return nil, fmt.Errorf("node %s has no address", masters[0].Node)
	}
	return addresses, nil
}
