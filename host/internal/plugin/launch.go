package plugin

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	goplugin "github.com/hashicorp/go-plugin"
	"github.com/hashicorp/go-plugin/runner"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/mezzo-cluster/mezzo/host/internal/plugin/cgroup"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/process"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	"github.com/mezzo-cluster/mezzo/sdk/proto/handshake"
	"github.com/mezzo-cluster/mezzo/sdk/proto/handshake/clientcert"
)

// link is a started process and the connection to it.
type link struct {
	process atomic.Pointer[process.Process] // nil until it's started
	client  *goplugin.Client
	conn    *grpc.ClientConn // nil until connected
	dir     string
	cgroup  *cgroup.Group // nil if the plugin has none
	output  *output
	sha256  string
	binary  string // the program's path
	kept    keptProgram
	user    int // see process.Spec.DynamicID
}

// openProgram opens and hashes the program. Each start does this: if the file was replaced, it mustn't run under the old checksum.
// Hashing is the host's work, and can take seconds on a slow machine, so it must come before StartTimeout begins.
func (o Options) openProgram(s Spec) (*process.Binary, error) {
	if s.Plain && !process.UnixSockets {
		return nil, s.at("tls", errors.New("plugins use TCP on this system, which requires TLS; remove tls"))
	}
	binary, err := s.openBinary()
	switch {
	case errors.Is(err, process.ErrChecksum):
		return nil, s.at("sha256", err)
	case errors.Is(err, fs.ErrNotExist) && s.Config != nil && !s.BuiltIn:
		return nil, s.at("binary", fmt.Errorf("%w%s; install it there, or set plugin_dir, or binary in the plugin's block", err, s.siblings()))
	case err != nil:
		return nil, s.at("binary", err)
	case s.SHA256 == "" && o.RequireChecksum && !s.BuiltIn:
		_ = binary.Close() // it was only read
		return nil, s.at("sha256", fmt.Errorf("no sha256 is configured for %s: run `mezzo plugin lock FILE` to pin all plugins of a configuration, "+
			"or sha256sum %s to get it", s.Binary, s.Binary))
	}
	return binary, nil
}

// launch starts the program and does the handshake with it. Its errors name the binary.
func launch(ctx context.Context, o Options, s Spec, binary *process.Binary, log *output) (_ *link, err error) {
	l := &link{output: log}
	defer func() {
		if err != nil {
			l.end(o)
		}
	}()
	l.sha256, l.binary = binary.SHA256, binary.Path
	if o.UsersDir != "" { // if something has removed it from /tmp, anybody can create it again
		if err := MakeShared(o.UsersDir); err != nil {
			return nil, fmt.Errorf("check the runtime folder: %w", err)
		}
	}
	if l.user, err = o.users.claim(o, s); err != nil {
		return nil, s.at("user", err)
	}
	if l.dir, err = socketDir(o.RuntimeDir); err != nil {
		return nil, err
	}
	encrypted, certificate, err := clientcert.New()
	if err != nil {
		return nil, err
	}
	if s.Cgroup != nil {
		if l.cgroup, err = cgroup.Make(o.Cgroup, s.Kind+"-"+s.Name, *s.Cgroup); err != nil {
			return nil, s.at("cgroup", err)
		}
	}
	l.client = goplugin.NewClient(l.clientConfig(o, s, binary, encrypted, certificate))
	if err := l.connect(ctx); err != nil {
		err = fmt.Errorf("start %s: %w%s", s.Binary, err, log.lastLines())
		if l.process.Load() == nil && ctx.Err() == nil { // the user or group is unknown
			err = s.at(owner(s), err)
		}
		return nil, err
	}
	if !s.Plain && encrypted.RootCAs == nil {
		return nil, fmt.Errorf(`start %s: it doesn't support TLS: its first line of output has no certificate; set tls = "off" in its block, or use --tls off on the command line`, s.Binary)
	}
	l.keep(o, binary)
	return l, nil
}

// keep keeps the program, in case it becomes the last good one. The plugin can run without that.
func (l *link) keep(o Options, binary *process.Binary) {
	kept, err := binary.Keep(o.RuntimeDir)
	if err != nil {
		l.output.logger.Warn("plugin's program not kept; it can't be restarted if its file changes", "error", err.Error())
	}
	l.kept.Store(kept)
}

// siblings lists the plugins of the same kind next to a missing program, in case its name has a typo.
func (s Spec) siblings() string {
	programs, _ := filepath.Glob(filepath.Join(filepath.Dir(s.Binary), s.Kind+"-*"))
	if len(programs) == 0 {
		return ""
	}
	for i, p := range programs {
		programs[i] = strings.TrimPrefix(filepath.Base(p), s.Kind+"-")
	}
	return fmt.Sprintf(" (%ss there: %s)", s.Kind, strings.Join(programs, ", "))
}

// owner returns the attribute that says who runs the plugin.
func owner(s Spec) string {
	if s.User != "" {
		return "user"
	}
	return "group"
}

// socketDir creates a folder for the sockets of one process. go-plugin creates another one in it, which only its owner
// can enter. If something has removed the parent, such as a script that cleans up /run, socketDir creates it again.
func socketDir(parent string) (string, error) {
	dir, err := os.MkdirTemp(parent, "")
	if errors.Is(err, os.ErrNotExist) {
		if err = makePassable(parent); err == nil {
			dir, err = os.MkdirTemp(parent, "")
		}
	}
	if err != nil {
		return "", fmt.Errorf("make a socket folder: %w", err)
	}
	// go-plugin adds "/plugin-dir" and "/plugin", each with up to ten random digits. A socket's path can have 107
	// bytes.
	if process.UnixSockets && len(dir)+len("/plugin-dir4294967295/plugin4294967295") > 107 {
		os.RemoveAll(dir)
		return "", fmt.Errorf("the path of %s is too long: a socket's path can have 107 bytes; choose a shorter one", parent)
	}
	return dir, os.Chmod(dir, 0o711)
}

func (l *link) clientConfig(o Options, s Spec, binary *process.Binary, encrypted *tls.Config, certificate string) *goplugin.ClientConfig {
	dial := []grpc.DialOption{
		grpc.WithContextDialer(l.dial),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(handshake.MaxMessage), grpc.MaxCallSendMsgSize(handshake.MaxMessage)),
		// Both ends are on the same machine, so large windows only cost memory and save waiting.
		grpc.WithInitialWindowSize(4 << 20),
		grpc.WithInitialConnWindowSize(16 << 20),
	}
	if s.Plain {
		dial = append(dial, grpc.WithTransportCredentials(insecure.NewCredentials()))
	}
	return &goplugin.ClientConfig{
		HandshakeConfig: goplugin.HandshakeConfig{
			ProtocolVersion: handshake.ProtocolVersion, MagicCookieKey: handshake.CookieKey, MagicCookieValue: handshake.CookieValue,
		},
		Plugins:          goplugin.PluginSet{},
		AllowedProtocols: []goplugin.Protocol{goplugin.ProtocolGRPC},
		SkipHostEnv:      true,
		// Set this for plain connections, too, although their credentials are in the dial options: go-plugin
		// dereferences it if the plugin's first line has a certificate.
		TLSConfig:        encrypted,
		StartTimeout:     o.StartTimeout,
		Logger:           hclog.NewNullLogger(),
		SyncStdout:       l.output.stdout(),
		SyncStderr:       l.output.stderr(),
		UnixSocketConfig: &goplugin.UnixSocketConfig{TempDir: l.dir},
		GRPCDialOptions:  dial,
		RunnerFunc: func(_ hclog.Logger, cmd *exec.Cmd, dir string) (runner.Runner, error) {
			env := append(cmd.Env, handshake.WatchStdin+"=1", handshake.LogLevel+"="+logLevel(o.Logger))
			if !s.Plain {
				env = append(env, clientcert.Variable+"="+certificate)
			}
			for _, name := range s.Env {
				if value, ok := os.LookupEnv(name); ok {
					env = append(env, name+"="+value)
				}
			}
			p, err := process.New(process.Spec{
				Binary: binary, Name: s.processName(), LinkDir: l.dir, Env: env, User: s.User, Group: s.Group, SocketDir: dir,
				DynamicID: l.user, Cgroup: l.cgroup, Stdout: l.output.stdout(), Stderr: l.output.stderr(),
			})
			if err != nil {
				return nil, err
			}
			l.process.Store(p)
			return p, nil
		},
	}
}

// connect starts the process and waits for its handshake. go-plugin's own waits end only with the process, so connect
// kills the process when ctx ends.
func (l *link) connect(ctx context.Context) error {
	type result struct {
		client goplugin.ClientProtocol
		err    error
	}
	done := make(chan result, 1)
	go func() {
		c, err := l.client.Client()
		done <- result{c, err}
	}()
	var r result
	select {
	case r = <-done:
	case <-ctx.Done():
		// The process may not exist yet. In that case go-plugin's own timeout, which is the same, ends the wait.
		for r.client == nil && r.err == nil {
			l.kill()
			select {
			case r = <-done:
			case <-time.After(10 * time.Millisecond):
			}
		}
		if r.err == nil {
			r.err = ctx.Err()
		}
	}
	if r.err != nil {
		return l.explain(ctx, r.err)
	}
	l.conn = r.client.(*goplugin.GRPCClient).Conn
	return nil
}

// explain returns a better error for a failed start than go-plugin, which sees only pipes.
func (l *link) explain(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return fmt.Errorf("it was not ready in time: %w", ctx.Err())
	}
	p := l.process.Load()
	if p == nil {
		return err
	}
	select {
	case <-p.Exited():
		if p.PID() != 0 && !p.Killed() {
			return fmt.Errorf("it ended before it was ready: %s", p.ExitText())
		}
	case <-time.After(time.Second):
	}
	return l.noHandshake(err)
}

// noHandshake returns an error that shows what the plugin printed instead of a handshake. It returns other errors
// unchanged.
func (l *link) noHandshake(err error) error {
	const found, late = "Unrecognized remote plugin message: ", "timeout while waiting for plugin to start"
	const expected = "the line `1|1|unix|SOCKET|grpc|` on stdout, with nothing before it"
	line, unrecognized := strings.CutPrefix(err.Error(), found)
	switch {
	case unrecognized:
		line, _, _ = strings.Cut(line, "\n")
		const most = 100
		return fmt.Errorf("it printed %q, and the host expects %s", display.Excerpt(line, most), expected)
	case err.Error() == late:
		return fmt.Errorf("it didn't print what the host expects: %s", expected)
	default:
		return err
	}
}

// dial connects to the plugin's socket. It checks that the plugin's user is listening there.
func (l *link) dial(ctx context.Context, _ string) (net.Conn, error) {
	p := l.process.Load()
	network, address := p.Address()
	conn, err := (&net.Dialer{}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	peer, ok := conn.(syscall.Conn)
	if network != "unix" || !ok {
		return conn, nil
	}
	uid, err := process.PeerUID(peer)
	switch {
	case errors.Is(err, errors.ErrUnsupported):
		return conn, nil
	case err != nil:
		conn.Close()
		return nil, fmt.Errorf("find the user listening on %s: %w", filepath.Base(address), err)
	case uid != p.UID():
		conn.Close()
		return nil, fmt.Errorf("the socket belongs to user %d, and the plugin runs as user %d", uid, p.UID())
	}
	return conn, nil
}

func (l *link) kill() {
	if p := l.process.Load(); p != nil {
		_ = p.Kill(context.Background())
	}
}
