//go:build linux

package bootstrap

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth/certificate"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/join"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/tlsconfig"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/daemon"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry/raftstore"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// daemonVariable is an environment variable that names a configuration file. If it's set, the test binary runs that daemon.
const daemonVariable = "ENROLL_TEST_DAEMON"

// programs is the folder that holds a copy of the test binary as mezzod, plus the helper programs that an agent needs.
var programs string

func runTests(m *testing.M) int {
	programs = must(os.MkdirTemp("", "programs"))
	defer os.RemoveAll(programs)
	const module = "github.com/mezzo-cluster/mezzo/"
	build := exec.CommandContext(context.Background(), "go", "build", "-o", programs, module+"plugins/isolator-linux/mezzo-init", module+"host/cmd/mezzo-fetch")
	build.Stderr = os.Stderr
	if err := cmp.Or(build.Run(), os.WriteFile(filepath.Join(programs, "mezzod"), must(os.ReadFile(must(os.Executable()))), 0o700)); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return m.Run()
}

func TestMain(m *testing.M) {
	path := os.Getenv(daemonVariable)
	if path == "" {
		os.Exit(runTests(m))
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	o, run := daemon.Options{Settings: must(config.Load(path)), Path: path, Stderr: os.Stderr}, daemon.RunAgent
	if o.Settings.Master != nil {
		run = daemon.RunMaster
	}
	o.Settings.Plugins = nil // a master's file must name an allocator, but these tests need no offers
	err := run(ctx, o)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want an error with %q", err, want)
	}
}

func eventually(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("gave up waiting until %s", what)
		}
	}
}

// process is a daemon that a test can stop and start again.
type process struct {
	t    *testing.T
	file string
	cmd  *exec.Cmd
}

func newProcess(t *testing.T, configuration string) *process {
	p := &process{t: t, file: filepath.Join(t.TempDir(), "daemon.hcl")}
	check(t, os.WriteFile(p.file, []byte(configuration), 0o600))
	t.Cleanup(func() {
		p.stop(syscall.SIGTERM)
		if t.Failed() {
			t.Logf("%s\n%s", configuration, p.log())
		}
	})
	return p
}

func (p *process) start() *process {
	log := must(os.OpenFile(p.file+".log", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600))
	defer log.Close()
	p.cmd = exec.CommandContext(context.WithoutCancel(p.t.Context()), filepath.Join(programs, "mezzod"))
	p.cmd.Env, p.cmd.Stderr = append(os.Environ(), daemonVariable+"="+p.file), log
	check(p.t, p.cmd.Start())
	return p
}

func (p *process) stop(with syscall.Signal) {
	if p.cmd != nil {
		_, _ = p.cmd.Process.Signal(with), p.cmd.Wait()
		p.cmd = nil
	}
}

func (p *process) log() string {
	data, _ := os.ReadFile(p.file + ".log")
	return string(data)
}

func newMachine(t *testing.T) Machine {
	dir := t.TempDir()
	return Machine{WorkDir: filepath.Join(dir, "agent"), TLSDir: filepath.Join(dir, "tls"), KeyFile: filepath.Join(dir, "cluster.key")}
}

// startAgent starts the agent of a machine that has joined.
func startAgent(t *testing.T, m Machine, master string) *process {
	return newProcess(t, fmt.Sprintf(`agent {
  listen      = %q
  work_dir    = %q
  runtime_dir = %q
  masters     = [%q]
  enrolled    = true
  launcher    = "posix"
}`, freeAddresses(t, nextHost(), 1)[0], m.WorkDir, shortDir(t), master)).start()
}

// shortDir returns a folder with a short path, because the length of a socket's path is limited.
func shortDir(t *testing.T) string {
	dir := must(os.MkdirTemp("", "run")) //nolint:usetesting // t.TempDir includes the test's name, which can make a socket path too long
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	check(t, os.Chmod(dir, 0o711))
	return dir
}

// master is a machine with a master, on a loopback address of its own.
type master struct {
	*process
	Machine

	http, raft string
}

var lastHost atomic.Int32

// nextHost returns a loopback address that no other daemon of the tests has.
func nextHost() string {
	n := lastHost.Add(1)
	return fmt.Sprintf("127.77.%d.%d", n/250, n%250+1)
}

func freeAddresses(t *testing.T, host string, n int) (free []string) {
	for range n {
		l := must(new(net.ListenConfig).Listen(t.Context(), "tcp", host+":0"))
		defer l.Close() // keep all listeners open until the end, so that the ports differ
		free = append(free, l.Addr().String())
	}
	return free
}

func newMaster(t *testing.T, lifetime string) *master {
	host := nextHost()
	free := freeAddresses(t, host, 3)
	m := &master{Machine: newMachine(t), http: free[0], raft: free[1]}
	m.Hosts = []string{host, "master.example"}
	m.process = newProcess(t, fmt.Sprintf(`master {
  listen        = %q
  raft_listen   = %q
  agent_listen  = %q
  data_dir      = %q
  raft_key_file = %[5]q
  join_key_file = %[5]q
  join_certificate_lifetime = %q
  tls {
    cert_file = %q
    key_file  = %q
    ca_file   = %q
    renew     = true
  }
}
plugin "allocator" "drf" {}`, m.http, m.raft, free[2], t.TempDir(), m.KeyFile, lifetime, m.files().Cert, m.files().Key, m.files().CA))
	return m
}

// found starts the first master of a new cluster.
func found(t *testing.T, lifetime string) *master {
	m := newMaster(t, lifetime)
	state := registry.NewState()
	check(t, state.Apply(registry.WriteDocuments{ID: "first", Changes: []document.Change{must(Found(m.Machine)).CA}}))
	conf := must(config.Load(m.file)).Master
	o := must(daemon.RegistryOptions(conf, slog.New(slog.DiscardHandler)))
	o.Documents = must(replica.Open(daemon.DocumentDir(conf.DataDir)))
	check(t, raftstore.Restore(o, registry.Snapshot{State: state}))
	m.start()
	m.awaitLeader()
	return m
}

func (m *master) client() replica.Client {
	cas := certificate.SignedBy(must(tlsconfig.ReadCAs(AgentCAFile(m.WorkDir)))).CAs()
	c := must(leader.New(leader.Config{Masters: []string{m.http}, TLS: &tls.Config{RootCAs: cas, MinVersion: tls.VersionTLS12}}))
	m.t.Cleanup(c.Close)
	return replica.Client{Masters: c}
}

func (m *master) call(method, path string) ([]byte, error) {
	c := m.client().Masters
	defer c.Close()
	resp, err := c.Do(m.t.Context(), leader.Request{Method: method, Path: path})
	if err != nil {
		return nil, err
	}
	return leader.Read(resp)
}

func (m *master) awaitLeader() {
	m.t.Helper()
	eventually(m.t, "there is a leader", func() bool { _, err := m.call(http.MethodGet, replica.Path); return err == nil })
}

// token creates a token and parses its text, as a joining machine would.
func (m *master) token(role join.Role, uses int, ttl time.Duration) *Token {
	return must(ParseToken(must(CreateToken(m.t.Context(), m.client(), TokenOptions{Role: role, Uses: uses, TTL: ttl})).String()))
}

// add enrolls and starts a new master, and adds it to the Raft cluster.
func (m *master) add() *master {
	next := newMaster(m.t, "720h")
	must(Join(m.t.Context(), m.token(join.MasterRole, 1, time.Hour), next.Machine))
	next.start()
	eventually(m.t, "the master is a member", func() bool { _, err := m.call(http.MethodPost, "/masters/join?master="+next.raft); return err == nil })
	return next
}

func (m *master) awaitActiveAgents(want int) {
	m.t.Helper()
	eventually(m.t, fmt.Sprint(want, " agents are active"), func() bool {
		var state struct{ Slaves []struct{ Active bool } }
		body, err := m.call(http.MethodGet, "/slaves")
		active := 0
		if err != nil || json.Unmarshal(body, &state) != nil {
			return false
		}
		for _, a := range state.Slaves {
			if a.Active {
				active++
			}
		}
		return active == want
	})
}
