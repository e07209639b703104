package plugintest

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/proto/handshake"
	pluginv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/plugin/v1"
)

// plugin is a process of the plugin, with a connection that doesn't use TLS.
type plugin struct {
	*pluginv1Client
	bench   *bench
	cmd     *exec.Cmd
	stdin   *os.File
	output  *output
	sockets string
	conn    *grpc.ClientConn
	exited  chan struct{}
	drained sync.WaitGroup // done when its output has been read
	// children are processes that it has started. They are killed when the check ends.
	children []child
}

type pluginv1Client struct{ pluginv1.PluginServiceClient }

// launch starts the plugin and connects to it. If that fails, the check ends.
func (b *bench) launch() *plugin {
	p, err := b.start()
	if err != nil {
		b.fatalf("%v", err)
	}
	return p
}

// start starts the plugin as a host does, but without TLS.
func (b *bench) start() (_ *plugin, err error) {
	p := &plugin{bench: b, output: &output{}, exited: make(chan struct{})}
	b.printed = p.output
	if p.sockets, err = os.MkdirTemp("", "mezzo-kit-"); err != nil {
		return nil, err
	}
	b.onEnd(func() { os.RemoveAll(p.sockets) })
	line, err := p.spawn()
	if err != nil {
		return nil, err
	}
	b.onEnd(p.kill)
	var address string
	select {
	case text := <-line:
		if address, err = p.parse(text); err != nil {
			return nil, err
		}
	case <-p.exited:
		p.taken()
		return nil, fmt.Errorf("the plugin ended during its start: %s", p.cmd.ProcessState)
	case <-time.After(b.Timeout):
		return nil, fmt.Errorf("the plugin printed no handshake within %v", b.Timeout)
	}
	p.conn, err = grpc.NewClient("unix:"+address, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(handshake.MaxMessage)))
	if err != nil {
		return nil, err
	}
	b.onEnd(func() { p.conn.Close() })
	p.pluginv1Client = &pluginv1Client{pluginv1.NewPluginServiceClient(p.conn)}
	return p, nil
}

// spawn starts the process. The channel gets its first line of output.
func (p *plugin) spawn() (<-chan string, error) {
	in, stdin, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer in.Close()
	out, stdout, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer stdout.Close()
	errors, stderr, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer stderr.Close()
	p.stdin = stdin
	binary, err := filepath.Abs(p.bench.Binary)
	if err != nil {
		return nil, err
	}
	p.cmd = &exec.Cmd{
		Path: binary, Args: []string{binary}, Env: p.environment(), Stdin: in, Stdout: stdout, Stderr: stderr,
		SysProcAttr: ownGroup(),
	}
	if err := p.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", binary, err)
	}
	line := make(chan string, 1)
	p.drained.Go(func() {
		defer out.Close()
		r := bufio.NewReader(out)
		text, _ := r.ReadString('\n')
		if text != "" {
			line <- text
		}
		_, _ = io.Copy(p.output, r)
	})
	p.drained.Go(func() {
		defer errors.Close()
		_, _ = io.Copy(p.output, errors)
	})
	go func() {
		_ = p.cmd.Wait()
		close(p.exited)
	}()
	return line, nil
}

// taken waits until the output of an ended process has been read. It doesn't wait long, since descendants may still have
// the output open.
func (p *plugin) taken() {
	done := make(chan struct{})
	go func() {
		p.drained.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(time.Second):
	}
}

func (p *plugin) environment() []string {
	return append([]string{
		handshake.CookieKey + "=" + handshake.CookieValue,
		fmt.Sprintf("PLUGIN_PROTOCOL_VERSIONS=%d", handshake.ProtocolVersion),
		"PLUGIN_UNIX_SOCKET_DIR=" + p.sockets,
		handshake.WatchStdin + "=1",
		handshake.LogLevel + "=info",
	}, p.bench.Env...)
}

// parse reads the handshake: CORE|PROTOCOL|NETWORK|ADDRESS|KIND[|CERTIFICATE].
func (p *plugin) parse(line string) (address string, err error) {
	line = strings.TrimSpace(line)
	parts := strings.Split(line, "|")
	switch {
	case len(parts) < 5:
		return "", fmt.Errorf("the plugin's first line of output is %.200q, want a handshake (1|1|unix|PATH|grpc)", line)
	case parts[0] != "1" || parts[1] != fmt.Sprint(handshake.ProtocolVersion):
		return "", fmt.Errorf("the handshake %.200q has the protocol version %s|%s, want 1|%d", line, parts[0], parts[1], handshake.ProtocolVersion)
	case parts[4] != "grpc":
		return "", fmt.Errorf("the handshake has the protocol %.40q, want grpc", parts[4])
	case parts[2] != "unix" || filepath.Dir(parts[3]) != p.sockets:
		return "", fmt.Errorf("the plugin listens on %s %.200s, want a Unix socket in PLUGIN_UNIX_SOCKET_DIR, %s", parts[2], parts[3], p.sockets)
	}
	return parts[3], nil
}

// configure configures the process. If that fails, the check ends.
func (p *plugin) configure(dataDir string) {
	if err := p.tryConfigure(p.bench.Config, dataDir); err != nil {
		p.bench.fatalf("configure with %s: %v (to use another configuration, set Options.Config or run "+
			"`mezzo plugin verify --config FILE`)", p.bench.Config, err)
	}
}

// tryConfigure configures the process, and gives it its shared documents if it reads any. It fails if a diagnostic is an error.
func (p *plugin) tryConfigure(config, dataDir string) error {
	r := &pluginv1.ConfigureRequest{ConfigJson: []byte(config), Instance: Owner, DataDir: dataDir, Documents: p.readsDocuments()}
	ctx, cancel := p.bench.call()
	defer cancel()
	answer, err := p.Configure(ctx, r)
	if err != nil {
		return err
	}
	for _, d := range answer.GetDiagnostics() {
		if d.GetSeverity() != pluginv1.Severity_SEVERITY_WARNING {
			return &refused{d}
		}
		p.checkWarning(d)
	}
	if r.GetDocuments() {
		p.update("the first documents", document.Update{Complete: true, Put: p.bench.Documents}, document.Rights{})
	}
	return nil
}

// checkWarning reports warnings that don't help users.
func (p *plugin) checkWarning(d *pluginv1.Diagnostic) {
	if d.GetSummary() == "" {
		p.bench.errorf("a warning about the configuration has no summary")
	}
	if len(d.GetPath()) == 0 {
		return
	}
	name, schema := d.GetPath()[0].GetAttribute(), p.describe().GetSchema()
	if !slices.ContainsFunc(schema.GetAttributes(), func(a *pluginv1.Attribute) bool { return a.GetName() == name }) &&
		!slices.ContainsFunc(schema.GetBlocks(), func(t *pluginv1.BlockType) bool { return t.GetName() == name }) {
		p.bench.errorf("a warning is about %q, which isn't in the schema", name)
	}
}

// refused is the error for a configuration that the plugin rejects.
type refused struct{ diagnostic *pluginv1.Diagnostic }

func (r *refused) Error() string {
	return strings.TrimSpace("rejected by the plugin: " + r.diagnostic.GetSummary() + " " + r.diagnostic.GetDetail())
}

const dataDirPrefix = "mezzo-kit-data-"

// dataDir creates a data folder for the plugin.
func (b *bench) dataDir() string {
	dir, err := os.MkdirTemp("", dataDirPrefix)
	if err != nil {
		b.fatalf("%v", err)
	}
	b.onEnd(func() { os.RemoveAll(dir) })
	return dir
}

// ready starts and configures the plugin.
func (b *bench) ready(dataDir string) *plugin {
	p := b.launch()
	p.configure(dataDir)
	return p
}

// kill kills the process, its process group and its descendants, and waits until it has ended.
func (p *plugin) kill() {
	p.look()
	killGroup(p.cmd.Process)
	<-p.exited
	p.stdin.Close()
	for _, c := range p.children {
		c.kill()
	}
}

// look records which processes the plugin has started.
func (p *plugin) look() {
	for _, pid := range descendants(p.cmd.Process.Pid) {
		p.children = append(p.children, newChild(pid))
	}
}

// ended waits for the process to end, and reports whether it did.
func (p *plugin) ended() bool {
	select {
	case <-p.exited:
		return true
	case <-time.After(p.bench.Timeout):
		return false
	}
}

// shutdown stops the process as a host does: with go-plugin's Shutdown, or with SIGTERM if the plugin doesn't have it.
func (p *plugin) shutdown() {
	p.look()
	ctx, cancel := p.bench.call()
	defer cancel()
	by := "Shutdown"
	err := p.conn.Invoke(ctx, "/plugin.GRPCController/Shutdown", &emptypb.Empty{}, &emptypb.Empty{})
	if status.Code(err) == codes.Unimplemented {
		by = "SIGTERM (it doesn't have Shutdown)"
		p.signalled(syscall.SIGTERM)
	}
	if !p.ended() {
		p.bench.errorf("the process is still running %v after %s", p.bench.Timeout, by)
		p.kill()
	}
}

// alive returns an error if the process has ended or isn't healthy.
func (p *plugin) alive() error {
	err := p.healthy()
	if status.Code(err) == codes.Unavailable {
		p.ended() // a process closes its socket a moment before it ends
	}
	select {
	case <-p.exited:
		p.taken()
		return fmt.Errorf("the process has ended: %s", p.cmd.ProcessState)
	default:
		return err
	}
}

// stillAlive ends the check with a problem if the process has ended or isn't healthy.
func (p *plugin) stillAlive(after string) {
	if err := p.alive(); err != nil {
		p.bench.fatalf("after %s: %v", after, err)
	}
}

// output collects what a process prints.
type output struct {
	mu      sync.Mutex
	bytes   int
	line    int // length of the current line
	longest int
	tail    []byte
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.bytes += len(p)
	for _, c := range p {
		if o.line++; c == '\n' {
			o.line = 0
		}
		o.longest = max(o.longest, o.line)
	}
	o.tail = append(o.tail, p...)
	if len(o.tail) > 2*keptOutput {
		o.tail = append([]byte(nil), o.tail[len(o.tail)-keptOutput:]...)
	}
	return len(p), nil
}

const (
	keptOutput  = 16 << 10 // bytes that are kept
	shownOutput = 3000     // approximate number of bytes in a report
	shownLine   = 2000     // bytes of each line: a panic has its message and location at the beginning
)

// text returns the last lines.
func (o *output) text() string {
	if o == nil {
		return ""
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	lines := strings.Split(strings.ToValidUTF8(strings.TrimSpace(string(o.tail)), "?"), "\n")
	size, first := 0, len(lines)
	for ; first > 0 && size < shownOutput; first-- {
		line := &lines[first-1]
		if len(*line) > shownLine {
			*line = strings.ToValidUTF8((*line)[:shownLine], "") + "…"
		}
		size += len(*line)
	}
	return strings.Join(lines[first:], "\n")
}

// signalled sends a signal to the process.
func (p *plugin) signalled(s syscall.Signal) {
	p.look()
	_ = p.cmd.Process.Signal(s)
}
