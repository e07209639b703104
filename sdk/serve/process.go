package serve

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	goplugin "github.com/hashicorp/go-plugin"
	"google.golang.org/grpc"

	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/allocatorconv"
	"github.com/mezzo-cluster/mezzo/sdk/proto/handshake"
	documentv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/document/v1"
	pluginv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/plugin/v1"
)

// drainTime is how long the plugin waits for calls in flight after a SIGTERM.
const drainTime = 5 * time.Second

// run serves the plugin until its host ends it. It does not return.
func run(d *definition) {
	if os.Getenv(handshake.CookieKey) != handshake.CookieValue {
		fmt.Fprintf(os.Stderr, "%s %s is a Mezzo %s plugin, which only mezzo can start. "+
			"`mezzo plugin inspect %s` shows its configuration options.\n", d.name, d.version, d.kind, os.Args[0])
		os.Exit(1)
	}
	if d.documents != nil {
		d.services = append(d.services, documentv1.DocumentService_ServiceDesc.ServiceName)
	}
	log := newLogger(os.Stderr, os.Getenv(handshake.LogLevel))
	p := &process{def: d, base: &base{def: d, gate: newGate(log), log: log}}
	goplugin.Serve(&goplugin.ServeConfig{
		HandshakeConfig: goplugin.HandshakeConfig{
			ProtocolVersion:  handshake.ProtocolVersion,
			MagicCookieKey:   handshake.CookieKey,
			MagicCookieValue: handshake.CookieValue,
		},
		Plugins:    goplugin.PluginSet{handshake.PluginName: p},
		GRPCServer: p.server,
		// Log go-plugin's own messages only if something is wrong.
		Logger: hclog.New(&hclog.LoggerOptions{Level: hclog.Warn, Output: os.Stderr, JSONFormat: true}),
	})
	if d.atExit != nil {
		d.atExit()
	}
	os.Exit(0)
}

// process is the plugin as go-plugin sees it.
type process struct {
	goplugin.NetRPCUnsupportedPlugin
	def  *definition
	base *base
}

// GRPCServer registers the plugin's services, and starts watching for the end of the host and for signals.
func (p *process) GRPCServer(_ *goplugin.GRPCBroker, s *grpc.Server) error {
	pluginv1.RegisterPluginServiceServer(s, p.base)
	p.def.register(s, p.base)
	if p.def.documents != nil {
		documentv1.RegisterDocumentServiceServer(s, p.def.documents)
	}
	if os.Getenv(handshake.WatchStdin) == "1" {
		go p.watchHost(os.Stdin, s)
	}
	go p.watchSignals(s)
	return nil
}

// GRPCClient implements goplugin.GRPCPlugin. Plugins don't use it.
func (p *process) GRPCClient(_ context.Context, _ *goplugin.GRPCBroker, c *grpc.ClientConn) (any, error) {
	return c, nil
}

func (p *process) server(opts []grpc.ServerOption) *grpc.Server {
	return grpc.NewServer(append(opts,
		grpc.MaxRecvMsgSize(handshake.MaxMessage),
		// Both ends are on the same machine, so large windows only cost memory and save waiting.
		grpc.InitialWindowSize(4<<20),
		grpc.InitialConnWindowSize(16<<20),
		grpc.NumStreamWorkers(64), // a new goroutine for each call would have to grow its stack again
		grpc.ForceServerCodecV2(allocatorconv.Codec()),
		grpc.UnaryInterceptor(p.base.gate.unary),
		grpc.StreamInterceptor(p.base.gate.stream),
	)...)
}

// watchHost stops the server, and so the process, when the host's end of stdin is closed. That happens whenever the
// host ends, even if it was killed.
func (p *process) watchHost(stdin io.Reader, s *grpc.Server) {
	_, err := io.Copy(io.Discard, stdin)
	p.base.log.Info("host is gone; stopping", slog.Any("error", err))
	stop(s)
}

// stop stops the server. If calls in flight ignore their contexts, it ends the process after drainTime.
func stop(s *grpc.Server) {
	time.AfterFunc(drainTime, func() { os.Exit(1) })
	s.Stop()
}

// watchSignals drains and stops the plugin after a SIGTERM. go-plugin ignores SIGINT, since a Ctrl-C is meant for the
// host.
func (p *process) watchSignals(s *grpc.Server) {
	terminate := make(chan os.Signal, 1)
	signal.Notify(terminate, syscall.SIGTERM)
	<-terminate
	ctx, cancel := context.WithTimeout(context.Background(), drainTime)
	defer cancel()
	if err := p.base.gate.drain(ctx); err != nil {
		p.base.log.Warn("calls are still in flight; stopping anyway", "error", err)
	}
	stop(s)
}
