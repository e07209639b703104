//go:build unix

package isolator

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/internal/testbinary"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/report"
	"github.com/mezzo-cluster/mezzo/sdk"
	contract "github.com/mezzo-cluster/mezzo/sdk/isolator"
	pluginv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/plugin/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

var testPlugin string

func TestMain(m *testing.M) { testbinary.Main(m, &testPlugin) }

type config string

func (c config) JSON(*pluginv1.Block) ([]byte, error) { return []byte(c), nil }
func (c config) Explain(_ *pluginv1.Block, d []*pluginv1.Diagnostic) ([]string, error) {
	return nil, errors.New(d[0].GetSummary())
}
func (c config) At(_ string, err error) error { return err }

type fixture struct {
	*Isolator
	t    *testing.T
	host *plugin.Host
	spec plugin.Spec
	data string
}

func start(t *testing.T, mode string) *fixture {
	t.Helper()
	data := testbinary.ShortDir(t)
	h := plugin.New(plugin.Options{
		RuntimeDir: filepath.Join(testbinary.ShortDir(t), "run"), DataDir: data, Logger: slog.New(slog.DiscardHandler), StopTimeout: time.Second,
	})
	s := plugin.Spec{Kind: "isolator", Name: "test", Binary: testbinary.As(t, testPlugin, "isolator", mode), Config: config("{}")}
	if err := h.Start(t.Context(), []plugin.Spec{s}, plugin.Strict); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(h.Stop)
	i := New(h.Of("isolator")[0], slog.New(slog.DiscardHandler))
	return &fixture{Isolator: i, t: t, host: h, spec: s, data: filepath.Join(data, "isolator-test", "containers")}
}

// files returns the containers for which the plugin still has data.
func (f *fixture) files() []string {
	names, err := filepath.Glob(f.data + "/*")
	if err != nil {
		f.t.Fatal(err)
	}
	for i := range names {
		names[i] = filepath.Base(names[i])
	}
	return names
}

// restart kills the plugin and waits for its next process.
func (f *fixture) restart() {
	f.t.Helper()
	before := f.plugin.Status()
	if err := syscall.Kill(before.PID, syscall.SIGKILL); err != nil {
		f.t.Fatal(err)
	}
	f.eventually("the plugin is restarted", func() bool {
		s := f.plugin.Status()
		return s.State == report.Ready && s.PID != before.PID
	})
}

func (f *fixture) eventually(what string, condition func() bool) {
	f.t.Helper()
	for deadline := time.Now().Add(30 * time.Second); !condition(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			f.t.Fatalf("timed out waiting until %s", what)
		}
	}
}

func container(id string) contract.Container { return contract.Container{ID: id, Instance: "agent-1"} }

func TestLife(t *testing.T) {
	t.Parallel()
	f, ctx := start(t, "good"), t.Context()
	if unknown, err := f.Recover(ctx, contract.RecoverRequest{Instance: "agent-1"}); err != nil || len(unknown) != 0 {
		t.Fatalf("Recover: got %v, %v, want no containers", unknown, err)
	}
	c := container("c1")
	plan, err := f.Prepare(ctx, contract.Spec{Container: c, Sandbox: "/tmp"})
	if err != nil || plan.Handle.Plugin != "test" || plan.Handle.Version != "1.2.3" || len(plan.Handle.Data) == 0 || !slices.Contains(plan.Env, "MARKER=none") {
		t.Fatalf("Prepare: got %+v, %v", plan, err)
	}
	c.Handle = plan.Handle
	if err := f.Isolate(ctx, contract.IsolateRequest{Container: c, PID: 1}); err != nil {
		t.Error(err)
	}
	if err := f.Update(ctx, contract.UpdateRequest{Container: c, Resources: resource.Resources{}, Limits: nil}); err != nil {
		t.Error(err)
	}
	usage, err := f.Usage(ctx, contract.UsageRequest{Containers: []contract.Container{c, container("other")}})
	if err != nil || len(usage) != 1 || usage["c1"].Processes == nil {
		t.Errorf("Usage: got %v, %v, want only c1", usage, err)
	}
	for range 2 {
		if err := f.Cleanup(ctx, contract.CleanupRequest{Container: c}); err != nil {
			t.Error(err)
		}
	}
	if err := f.Isolate(ctx, contract.IsolateRequest{Container: c, PID: 1}); sdk.CodeOf(err) != sdk.NotFound || !strings.HasPrefix(err.Error(), `isolator "test": container c1`) {
		t.Errorf("Isolate after Cleanup: got error %v, want NotFound", err)
	}
}

// A new process of the plugin is told which containers exist, and must clean up the others.
func TestRestart(t *testing.T) {
	t.Parallel()
	f, ctx := start(t, "good"), t.Context()
	if _, err := f.Recover(ctx, contract.RecoverRequest{Instance: "agent-1"}); err != nil {
		t.Fatal(err)
	}
	for _, id := range []string{"kept", "gone"} {
		if _, err := f.Prepare(ctx, contract.Spec{Container: container(id)}); err != nil {
			t.Fatal(err)
		}
	}
	f.mu.Lock()
	f.known.remove("gone") // as if the agent had never heard of it
	f.mu.Unlock()
	f.restart()
	if got := f.files(); !slices.Equal(got, []string{"kept"}) {
		t.Errorf("the plugin has data of %v, want only kept", got)
	}
}

// The plugin's next process learns which containers have ended, even if the agent hasn't repeated their Cleanup yet.
func TestEndedContainersAreRemembered(t *testing.T) {
	t.Parallel()
	f, ctx := start(t, "good"), t.Context()
	all := []contract.Container{container("earlier"), container("later"), container("running")}
	if _, err := f.Recover(ctx, contract.RecoverRequest{Instance: "agent-1", Containers: all, Ended: []string{"earlier"}}); err != nil {
		t.Fatal(err)
	}
	f.Charge("earlier", "mallory")
	interrupted, stop := context.WithCancel(ctx)
	stop()
	if f.Cleanup(interrupted, contract.CleanupRequest{Container: container("later")}) == nil {
		t.Fatal("the clean-up wasn't interrupted")
	}
	if got := f.known.request("agent-1"); len(got.Containers) != len(all) || !slices.Equal(got.Ended, []string{"earlier", "later"}) {
		t.Errorf("the next process would get %+v", got)
	}
}

// A container that can't be cleaned up doesn't keep the plugin from starting again.
func TestRestartWithStuckContainer(t *testing.T) {
	t.Parallel()
	f, ctx := start(t, "good"), t.Context()
	if _, err := f.Recover(ctx, contract.RecoverRequest{Instance: "agent-1"}); err != nil {
		t.Fatal(err)
	}
	for _, folder := range []string{"stuck/not-empty", "unknown"} {
		if err := os.MkdirAll(filepath.Join(f.data, folder), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	f.restart()
	if got := f.files(); !slices.Equal(got, []string{"stuck"}) {
		t.Errorf("the plugin has data of %v, want only stuck", got)
	}
}

// Draining a plugin ends its streams but not its containers. The next process watches them.
func TestWatchOutlivesDrain(t *testing.T) {
	t.Parallel()
	f, ctx := start(t, "good"), t.Context()
	if _, err := f.Recover(ctx, contract.RecoverRequest{Instance: "agent-1"}); err != nil {
		t.Fatal(err)
	}
	c := container("c1")
	plan, err := f.Prepare(ctx, contract.Spec{Container: c, Labels: map[string]string{"limit": "yes"}})
	if err != nil {
		t.Fatal(err)
	}
	c.Handle = plan.Handle
	told := make(chan contract.Limitation, 10)
	go func() {
		_ = f.Watch(ctx, contract.WatchRequest{Container: c}, func(l contract.Limitation) error { // each process reports the limit once
			told <- l
			return nil
		})
	}()
	<-told
	if err := syscall.Kill(f.plugin.Status().PID, syscall.SIGTERM); err != nil { // makes it drain and end
		t.Fatal(err)
	}
	select {
	case <-told:
	case <-time.After(30 * time.Second):
		t.Error("timed out: the next process doesn't watch the container")
	}
}

// Calls that change something wait while the plugin is down, until their context ends.
func TestCallsWaitForPlugin(t *testing.T) {
	t.Parallel()
	f, ctx := start(t, "good"), t.Context()
	if _, err := f.Recover(ctx, contract.RecoverRequest{Instance: "agent-1"}); err != nil {
		t.Fatal(err)
	}
	if _, err := f.Prepare(ctx, contract.Spec{Container: container("c1")}); err != nil {
		t.Fatal(err)
	}
	pid := f.plugin.Status().PID
	short, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	// This Prepare kills the plugin each time.
	_, err := f.Prepare(short, contract.Spec{Container: container("c2"), Labels: map[string]string{"misbehave": "dies"}})
	if err == nil || sdk.CodeOf(err).Final() || !strings.HasPrefix(err.Error(), `isolator "test": `) {
		t.Errorf("Prepare: got error %v (%v), want one that may pass", err, sdk.CodeOf(err))
	}
	// The plugin is down now, so the next call waits.
	if err := f.Isolate(ctx, contract.IsolateRequest{Container: container("c1"), PID: 1}); err != nil {
		t.Errorf("Isolate: %v", err)
	}
	if f.plugin.Status().PID == pid {
		t.Error("the plugin wasn't killed, so the test proves nothing")
	}
}

// Watch continues across a crash and a reload of the plugin, until the container is cleaned up.
func TestWatch(t *testing.T) {
	t.Parallel()
	f, ctx := start(t, "good"), t.Context()
	if _, err := f.Recover(ctx, contract.RecoverRequest{Instance: "agent-1"}); err != nil {
		t.Fatal(err)
	}
	c := container("c1")
	plan, err := f.Prepare(ctx, contract.Spec{Container: c, Labels: map[string]string{"limit": "yes"}})
	if err != nil {
		t.Fatal(err)
	}
	c.Handle = plan.Handle
	limits := make(chan contract.Limitation, 10)
	var watch sync.WaitGroup
	watch.Go(func() {
		if err := f.Watch(ctx, contract.WatchRequest{Container: c}, func(l contract.Limitation) error { limits <- l; return nil }); err != nil {
			t.Error(err)
		}
	})
	if l := <-limits; l.Reason != contract.LimitationMemory || l.Used != 2 {
		t.Errorf("got limitation %+v", l)
	}
	f.restart()
	<-limits // the new process reports it again
	if err := f.host.Reload(ctx, f.spec); err != nil {
		t.Fatal(err)
	}
	<-limits
	if err := f.Cleanup(ctx, contract.CleanupRequest{Container: c}); err != nil {
		t.Fatal(err)
	}
	watch.Wait()
}

func TestBrokenContract(t *testing.T) {
	t.Parallel()
	f, ctx := start(t, "lies"), t.Context()
	if _, err := f.Recover(ctx, contract.RecoverRequest{Instance: "agent-1"}); err == nil || !strings.Contains(err.Error(), "breaks its contract") {
		t.Errorf("Recover: got error %v, want a broken contract", err)
	}
	if _, err := f.Prepare(ctx, contract.Spec{Container: container("c1")}); err == nil || !strings.Contains(err.Error(), "/sys/fs/cgroup/../../../etc") {
		t.Errorf("Prepare: got error %v, want one about the cgroup path", err)
	}
	usage, err := f.Usage(ctx, contract.UsageRequest{Containers: []contract.Container{container("c1")}})
	if err != nil || len(usage) != 1 {
		t.Errorf("Usage: got %v, %v, want only c1", usage, err)
	}
	if got := f.plugin.Status().Bugs; got != 2 {
		t.Errorf("got %d bugs, want 2", got)
	}
}

func TestCheckPlan(t *testing.T) {
	t.Parallel()
	good := contract.Plan{
		Env: []string{"A=b"}, CgroupPaths: []string{"/sys/fs/cgroup/cpu/mezzo/x"},
		Mounts:     []contract.Mount{{Destination: "/x", Type: "bind", Source: "/y"}, {Destination: "/t", Type: "tmpfs", Source: "tmpfs"}},
		Devices:    []contract.Device{{Path: "/dev/null", Type: "c", Access: "rwm"}},
		Namespaces: []contract.Namespace{{Type: contract.NetworkNamespace, Path: "/run/netns/x"}},
		Rlimits:    []contract.Rlimit{{Type: "RLIMIT_NOFILE", Soft: 1, Hard: 2}},
		Hooks:      []contract.Hook{{Type: contract.CreateContainer, Path: "/bin/true"}},
		RootFS:     []contract.Mount{{Destination: "/", Type: "overlay"}},
	}
	if err := checkPlan(good); err != nil {
		t.Fatal(err)
	}
	for name, change := range map[string]func(*contract.Plan){
		"handle":           func(p *contract.Plan) { p.Handle.Data = make([]byte, 64<<10+1) },
		"env":              func(p *contract.Plan) { p.Env = []string{"A"} },
		"env name":         func(p *contract.Plan) { p.Env = []string{"=A"} },
		"many":             func(p *contract.Plan) { p.Env = slices.Repeat([]string{"A=b"}, 1001) },
		"destination":      func(p *contract.Plan) { p.Mounts[0].Destination = "x" },
		"dots":             func(p *contract.Plan) { p.Mounts[0].Destination = "/a/../b" },
		"bind source":      func(p *contract.Plan) { p.Mounts[0].Source = "y" },
		"device type":      func(p *contract.Plan) { p.Devices[0].Type = "cb" },
		"device access":    func(p *contract.Plan) { p.Devices[0].Access = "x" },
		"namespace":        func(p *contract.Plan) { p.Namespaces[0].Type = "net" },
		"namespace twice":  func(p *contract.Plan) { p.Namespaces = append(p.Namespaces, p.Namespaces[0]) },
		"rlimit":           func(p *contract.Plan) { p.Rlimits[0].Soft = 3 },
		"hook":             func(p *contract.Plan) { p.Hooks[0].Path = "true" },
		"cgroup elsewhere": func(p *contract.Plan) { p.CgroupPaths[0] = "/etc" },
		"rootfs":           func(p *contract.Plan) { p.RootFS[0].Destination = "/x" },
	} {
		p := good
		p.Mounts, p.Devices, p.Namespaces = slices.Clone(p.Mounts), slices.Clone(p.Devices), slices.Clone(p.Namespaces)
		p.Rlimits, p.Hooks, p.CgroupPaths, p.RootFS = slices.Clone(p.Rlimits), slices.Clone(p.Hooks), slices.Clone(p.CgroupPaths), slices.Clone(p.RootFS)
		if change(&p); checkPlan(p) == nil {
			t.Errorf("%s: the plan was accepted", name)
		}
	}
}

// However large a tenant makes its containers' descriptions, the plugin can start again, and others can launch.
func TestKnownContainersFitIntoRecover(t *testing.T) {
	t.Parallel()
	f, ctx := start(t, "good"), t.Context()
	if _, err := f.Recover(ctx, contract.RecoverRequest{Instance: "agent-1"}); err != nil {
		t.Fatal(err)
	}
	prepare := func(principal string, n int) error {
		c := container(fmt.Sprint(principal, n))
		c.Parent = strings.Repeat("x", 1<<20)
		_, err := f.Prepare(ctx, contract.Spec{Container: c, Principal: principal})
		return err
	}
	for n := range 20 {
		_ = prepare("mallory", n)
	}
	if err := prepare("mallory", 20); err == nil || !strings.HasPrefix(err.Error(), f.plugin.String()) {
		t.Errorf("got %v, want an error that names the plugin", err)
	}
	if _, err := f.Recover(ctx, f.known.request("agent-1")); err != nil {
		t.Fatal(err)
	}
	f.restart()
	if err := prepare("shop", 0); err != nil {
		t.Error(err)
	}
}

// A principal doesn't get a new share when the agent restarts.
func TestRecoveredContainersCount(t *testing.T) {
	t.Parallel()
	f, ctx := start(t, "good"), t.Context()
	old, more := container("old"), container("more")
	old.Parent, more.Parent = strings.Repeat("x", maxKnown/4*3-1<<10), strings.Repeat("x", 2<<10)
	if _, err := f.Recover(ctx, contract.RecoverRequest{Instance: "agent-1", Containers: []contract.Container{old}}); err != nil {
		t.Fatal(err)
	}
	f.Charge(old.ID, "mallory")
	if _, err := f.Prepare(ctx, contract.Spec{Container: more, Principal: "mallory"}); err == nil {
		t.Error("the principal got more than its share")
	}
	if _, err := f.Prepare(ctx, contract.Spec{Container: more, Principal: "shop"}); err != nil {
		t.Error(err)
	}
}

// All calls wait while a reload does, so it doesn't wait for the built-in runtime to clean up a container that is stuck.
func TestReloadInterruptsCleanup(t *testing.T) {
	t.Parallel()
	f := start(t, "good")
	f.spec.BuiltIn, f.spec.Config = true, config(`{"pause": "3600000000000"}`)
	reload := func() {
		if err := f.host.Reload(t.Context(), f.spec); err != nil {
			t.Fatal(err)
		}
	}
	reload()
	cleaned := make(chan error, 1)
	go func() { cleaned <- f.Cleanup(t.Context(), contract.CleanupRequest{Container: container("stuck")}) }()
	f.eventually("a reload has interrupted the call", func() bool { reload(); return len(cleaned) > 0 })
	if err := <-cleaned; sdk.CodeOf(err) != sdk.Unavailable {
		t.Errorf("Cleanup: got %v, want an error that makes the agent repeat it", err)
	}
}
