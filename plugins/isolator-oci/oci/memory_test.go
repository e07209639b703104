//go:build linux

package oci

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	goruntime "runtime"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	goplugin "github.com/hashicorp/go-plugin"
	"google.golang.org/grpc"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/isolatorconv"
	"github.com/mezzo-cluster/mezzo/sdk/proto/handshake"
	isolatorv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/isolator/v1"
	pluginv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/plugin/v1"
	"github.com/mezzo-cluster/mezzo/sdk/serve"
)

// A principal can have thousands of containers on an agent, and must not take 200 MB from the plugin. Garbage can double what this test counts.
func TestMemoryOfContainers(t *testing.T) {
	if os.Getenv("MEZZO_TEST_CGROUP2") != "" {
		t.Skip("this takes minutes in the virtual machine, and the plugin's memory doesn't depend on the version of cgroups")
	}
	t.Parallel()
	const containers, workers = 48, 64
	// The test counts the part of the stacks that is in use. Their full size varies with the runtime's threads and reserves. The
	// collector shrinks a stack that is three quarters empty, so 4 KiB in use means a stack of 16 KiB at most.
	mostHeap, mostStacks := 8<<10, 4<<10
	if info, _ := debug.ReadBuildInfo(); slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		mostStacks *= 2
	}
	p := startPlugin(t)
	var running []isolator.Container
	for n := range 4 { // the first calls fill caches
		running = append(running, p.run(fmt.Sprint("warm", n)))
	}
	p.wait(slices.Repeat(running[:1], workers)...) // the server has goroutines ready for this many calls
	before := p.usage()
	for n := range containers {
		running = append(running, p.run(fmt.Sprint(n)))
	}
	p.wait(running[len(running)-containers:]...)
	after := p.usage()
	heap, stacks := (after.Heap-before.Heap)/containers, (after.Stacks-before.Stacks)/containers
	goroutines, files := (after.Goroutines-before.Goroutines+containers/2)/containers, (after.Files-before.Files+containers/2)/containers
	t.Logf("each container takes %d bytes of heap, %d bytes of stacks, %d goroutines and %d files", heap, stacks, goroutines, files)
	if heap > mostHeap || stacks > mostStacks || goroutines > 1 || files > 1 {
		t.Errorf("want at most %d bytes of heap, %d bytes of stacks, one goroutine and one file", mostHeap, mostStacks)
	}
}

// usage is what a plugin's process uses.
type usage struct{ Heap, Stacks, Goroutines, Files, Waiting int }

// serveMeasured runs the plugin. It writes its usage to descriptor 4 for each byte on descriptor 3.
func serveMeasured() {
	go func() {
		asked, answers := os.NewFile(3, "asked"), json.NewEncoder(os.NewFile(4, "answers"))
		for {
			if _, err := asked.Read(make([]byte, 1)); err != nil {
				return
			}
			u := usage{Waiting: countWaiting()}
			goruntime.GC()
			goruntime.GC() // pools take two
			var m goruntime.MemStats
			goruntime.ReadMemStats(&m)
			stacks := []metrics.Sample{{Name: "/gc/scan/stack:bytes"}}
			metrics.Read(stacks)
			files, _ := os.ReadDir("/proc/self/fd")
			u.Heap, u.Stacks, u.Goroutines, u.Files = int(m.HeapAlloc), int(stacks[0].Value.Uint64()), goruntime.NumGoroutine(), len(files)
			_ = answers.Encode(u)
		}
	}()
	serve.Isolator("oci", "0.0.0", New)
}

func countWaiting() int {
	stacks := make([]byte, 1<<20)
	return bytes.Count(stacks[:goruntime.Stack(stacks, true)], []byte("keeper.(*Keeper).Wait("))
}

// measuredPlugin is the host's end of serveMeasured.
type measuredPlugin struct {
	goplugin.NetRPCUnsupportedPlugin
	t       *testing.T
	conn    *grpc.ClientConn
	ask     *os.File
	answers *json.Decoder
	waiting int
}

func (*measuredPlugin) GRPCServer(*goplugin.GRPCBroker, *grpc.Server) error { return nil }

func (p *measuredPlugin) GRPCClient(_ context.Context, _ *goplugin.GRPCBroker, c *grpc.ClientConn) (any, error) {
	p.conn = c
	return c, nil
}

func startPlugin(t *testing.T) *measuredPlugin {
	t.Helper()
	crun, err := exec.LookPath("crun")
	if err != nil {
		t.Fatalf("%v: run make deps", err)
	}
	asked, ask, _ := os.Pipe()
	answers, answer, _ := os.Pipe()
	p, data := &measuredPlugin{t: t, ask: ask, answers: json.NewDecoder(answers)}, t.TempDir()
	cmd := &exec.Cmd{Path: "/proc/self/exe", Args: []string{os.Args[0]}, Env: []string{"GOMAXPROCS=2"}, ExtraFiles: []*os.File{asked, answer}}
	client := goplugin.NewClient(&goplugin.ClientConfig{
		HandshakeConfig: goplugin.HandshakeConfig{
			ProtocolVersion: handshake.ProtocolVersion, MagicCookieKey: handshake.CookieKey, MagicCookieValue: handshake.CookieValue,
		},
		Plugins: goplugin.PluginSet{handshake.PluginName: p}, AllowedProtocols: []goplugin.Protocol{goplugin.ProtocolGRPC},
		Cmd: cmd, SkipHostEnv: true, Logger: hclog.NewNullLogger(),
	})
	t.Cleanup(client.Kill)
	protocol, err := client.Client()
	p.check(nil, errors.Join(err, asked.Close(), answer.Close()))
	p.check(protocol.Dispense(handshake.PluginName))
	p.check(pluginv1.NewPluginServiceClient(p.conn).Configure(t.Context(), &pluginv1.ConfigureRequest{
		ConfigJson: fmt.Appendf(nil, `{"runtime":{"crun":{"path":%q}}}`, crun), Instance: "test", DataDir: data,
	}))
	return p
}

func (p *measuredPlugin) check(_ any, err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *measuredPlugin) usage() (u usage) {
	p.check(p.ask.Write([]byte{1}))
	p.check(nil, p.answers.Decode(&u))
	return u
}

// run starts a container that runs until the test ends.
func (p *measuredPlugin) run(name string) isolator.Container {
	ctx, sandbox := p.t.Context(), p.t.TempDir()
	for _, name := range []string{"stdout", "stderr"} {
		p.check(nil, os.WriteFile(filepath.Join(sandbox, name), nil, 0o600))
	}
	c := isolator.Container{ID: fmt.Sprint("memory-", os.Getpid(), "-", name), Instance: "test"}
	s := isolator.Spec{Container: c, Sandbox: sandbox, Path: "/bin/sleep", Args: []string{"sleep", "1000"}, Labels: map[string]string{"runtime": "crun"}}
	plugin, launcher := isolatorv1.NewIsolatorServiceClient(p.conn), isolatorv1.NewLauncherServiceClient(p.conn)
	p.t.Cleanup(func() {
		p.check(plugin.Cleanup(context.Background(), isolatorconv.CleanupRequestToProto(name, isolator.CleanupRequest{Container: c})))
	})
	p.check(plugin.Prepare(ctx, &isolatorv1.PrepareRequest{OperationId: name, Spec: isolatorconv.SpecToProto(s)}))
	p.check(launcher.Launch(ctx, isolatorconv.LaunchRequestToProto(name, isolator.LaunchRequest{Spec: s})))
	p.check(launcher.Start(ctx, isolatorconv.StartRequestToProto(name, isolator.StartRequest{Container: c})))
	return c
}

// wait calls Wait for each container, as an agent does. It returns when the calls have arrived.
func (p *measuredPlugin) wait(all ...isolator.Container) {
	for _, c := range all {
		p.check(isolatorv1.NewLauncherServiceClient(p.conn).Wait(p.t.Context(), isolatorconv.WaitRequestToProto(isolator.WaitRequest{Container: c})))
	}
	p.waiting += len(all)
	for deadline := time.Now().Add(time.Minute); p.usage().Waiting < p.waiting; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			p.t.Fatalf("the plugin doesn't have %d calls of Wait", p.waiting)
		}
	}
}
