package plugintest

import (
	"context"
	"crypto/rand"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/isolatorconv"
	isolatorv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/isolator/v1"
	pluginv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/plugin/v1"
)

// serves reports whether Describe lists a service.
func (p *plugin) serves(service string) bool {
	return slices.Contains(p.describe().GetServices(), service)
}

func checkContributed(b *bench) {
	dir := b.dataDir()
	p := b.ready(dir)
	if !p.serves(isolatorv1.ContributorService_ServiceDesc.ServiceName) {
		b.skip("the plugin contributes no resources")
	}
	first := p.contributed()
	for r := range first.Resources.All() {
		if len(r.Reservations) > 0 || r.Role != "" || r.Disk != nil || r.Shared || r.Revocable || r.Provider != "" {
			b.errorf("the plugin contributes %s; contributed resources must be unreserved, not allocated, and not a volume", r)
		}
	}
	if !first.Resources.Contains(first.Unhealthy) {
		b.errorf("%s is unhealthy, but the plugin only contributes %s", first.Unhealthy, first.Resources)
	}
	if !first.Unhealthy.IsEmpty() && first.Message == "" {
		b.errorf("%s is unhealthy, but there is no message that says why", first.Unhealthy)
	}
	if _, err := first.ParseAttributes(); err != nil {
		b.errorf("the plugin contributes an invalid %v", err)
	}
	p.kill()
	if after := b.ready(dir).contributed(); !after.Resources.Equal(first.Resources) {
		b.errorf("the plugin contributes %s, but %s after a restart", first.Resources, after.Resources)
	}
}

// contributed returns the first message of Resources. The stream must stay open.
func (p *plugin) contributed() isolator.Contribution {
	b := p.bench
	ctx, cancel := context.WithCancel(b.ctx)
	defer cancel()
	stream, err := isolatorv1.NewContributorServiceClient(p.conn).Resources(ctx, &isolatorv1.ResourcesRequest{})
	if err != nil {
		b.fatalf("Resources: %v", err)
	}
	messages, ended := make(chan *isolatorv1.ResourcesResponse, 1), make(chan error, 1)
	go func() {
		response, err := stream.Recv()
		if err == nil {
			messages <- response
			for err == nil { // further messages are changes
				_, err = stream.Recv()
			}
		}
		ended <- err
	}()
	var first *isolatorv1.ResourcesResponse
	select {
	case first = <-messages:
	case err := <-ended:
		b.fatalf("Resources ended without a message: %v", err)
	case <-time.After(b.Timeout):
		b.fatalf("Resources sent nothing for %v; it should immediately send what the plugin contributes", b.Timeout)
	}
	select {
	case err := <-ended:
		b.errorf("Resources ended (%v); it should stay open to report changes", err)
	case <-time.After(200 * time.Millisecond):
	}
	c, err := isolatorconv.ContributionFromProto(first.GetContribution())
	if err != nil {
		b.fatalf("decode the contributed resources: %v", err)
	}
	return c
}

// launcherPlugin is an isolatorPlugin that starts containers.
type launcherPlugin struct {
	*isolatorPlugin
	launcher isolatorv1.LauncherServiceClient
	runtime  isolatorv1.RuntimeServiceClient
}

// launched is a container that the plugin has launched.
type launched struct {
	*isolatorv1.Container
	request *isolatorv1.LaunchRequest
	sandbox string
	first   child // its first process; the zero value if it isn't on this machine
}

func (b *bench) launcher(dir, instance string, known ...*isolatorv1.Container) *launcherPlugin {
	p, unknown := b.isolator(dir, instance, known...)
	if !p.serves(isolatorv1.LauncherService_ServiceDesc.ServiceName) {
		b.skip("the plugin doesn't start containers")
	}
	if len(unknown) > 0 {
		b.errorf("Recover returns containers that were cleaned up: %v", unknown)
	}
	return &launcherPlugin{p, isolatorv1.NewLauncherServiceClient(p.conn), isolatorv1.NewRuntimeServiceClient(p.conn)}
}

// launch prepares and launches a container that runs a shell command after start.
func (p *launcherPlugin) launch(line string) *launched {
	c := p.claimed(line)
	p.setFirst(c, p.repeatLaunch(c))
	return c
}

// claimed prepares a container that runs a shell command.
func (p *launcherPlugin) claimed(line string, changes ...func(*isolatorv1.Spec)) *launched {
	b := p.bench
	shell, err := exec.LookPath("sh")
	if err != nil {
		b.skip("this machine has no `sh` command")
	}
	c := &launched{Container: p.newContainer(), sandbox: b.dataDir()}
	for _, name := range []string{"stdout", "stderr"} {
		if err := os.WriteFile(filepath.Join(c.sandbox, name), nil, 0o600); err != nil {
			b.fatalf("%v", err)
		}
	}
	s := b.spec(c.Container, c.sandbox)
	s.Path, s.Args, s.Env = shell, []string{"sh", "-c", line}, []string{"PATH=" + os.Getenv("PATH"), "KIT=kit"}
	for _, change := range changes {
		change(s)
	}
	ctx, cancel := b.call()
	defer cancel()
	prepared, err := p.client.Prepare(ctx, &isolatorv1.PrepareRequest{OperationId: rand.Text(), Spec: s})
	if err != nil {
		b.fatalf("Prepare: %v", err)
	}
	p.store(c.Container, prepared.GetPlan())
	if !prepared.GetPlan().GetClaim() {
		p.cleanup(c.Container)
		b.skip("the plugin doesn't claim the container; set Options.Labels or --label to the labels that it looks for")
	}
	c.request = &isolatorv1.LaunchRequest{OperationId: rand.Text(), Spec: s, Plan: &isolatorv1.Plan{}}
	return c
}

// setFirst checks and remembers a container's first process.
func (p *launcherPlugin) setFirst(c *launched, pid int) {
	if pid == 0 {
		return
	}
	b := p.bench
	c.first = newChild(pid)
	// Containers outlive the plugin, so kill them even if the check fails.
	b.onEnd(func() {
		for _, below := range descendants(pid) {
			newChild(below).kill()
		}
		c.first.kill()
	})
	if !c.first.running() || pid == 1 || pid == os.Getpid() || pid == p.cmd.Process.Pid {
		b.fatalf("Launch returns %d as the container's first process, which doesn't exist or isn't part of the container", pid)
	}
}

func (p *launcherPlugin) repeatLaunch(c *launched) int {
	ctx, cancel := p.bench.call()
	defer cancel()
	response, err := p.launcher.Launch(ctx, c.request)
	if err != nil {
		p.bench.fatalf("Launch: %v", err)
	}
	if response.GetHandle() != nil {
		p.store(c.Container, &isolatorv1.Plan{Handle: response.GetHandle()})
	}
	return int(response.GetPid())
}

// can reports whether the plugin declares an ability.
func (p *launcherPlugin) can(a isolator.Ability) bool {
	return slices.Contains(p.describe().GetCapabilities(), string(a))
}

// lost reports whether a restart of the plugin has cost a container that hadn't started, which only a launcher with state may let happen.
func (p *launcherPlugin) lost(c *launched) bool {
	if !p.can(isolator.CanTellState) {
		return false
	}
	ctx, cancel := p.bench.call()
	defer cancel()
	_, err := p.launcher.Start(ctx, &isolatorv1.StartRequest{OperationId: rand.Text(), Container: c.Container})
	return status.Code(err) == codes.NotFound || status.Code(err) == codes.FailedPrecondition
}

func (p *launcherPlugin) start(c *launched) {
	p.isolate(c.Container, c.first.pid)
	ctx, cancel := p.bench.call()
	defer cancel()
	if _, err := p.launcher.Start(ctx, &isolatorv1.StartRequest{OperationId: rand.Text(), Container: c.Container}); err != nil {
		p.bench.fatalf("Start: %v", err)
	}
}

// begin calls Wait. The channel gets its result.
func (p *launcherPlugin) begin(c *launched) <-chan waited {
	answer := make(chan waited, 1)
	go func() {
		ctx, cancel := context.WithCancel(p.bench.ctx)
		defer cancel()
		var w waited
		stream, err := p.launcher.Wait(ctx, &isolatorv1.WaitRequest{Container: c.Container})
		if err == nil {
			var response *isolatorv1.WaitResponse
			response, err = stream.Recv()
			w.status = response.GetStatus()
		}
		w.err = err
		answer <- w
	}()
	return answer
}

type waited struct {
	status *isolatorv1.ExitStatus
	err    error
}

// runs checks that Wait doesn't return while the container is running.
func (p *launcherPlugin) runs(wait <-chan waited) {
	select {
	case w := <-wait:
		p.bench.fatalf("Wait returned although the container is still running: %v %v", w.status, w.err)
	case <-time.After(300 * time.Millisecond):
	}
}

// ends waits until a container ends, and checks its exit status.
func (p *launcherPlugin) ends(c *launched, wait <-chan waited, code uint32, signal int32) {
	b := p.bench
	select {
	case w := <-wait:
		if w.err != nil || !w.status.GetKnown() || w.status.GetCode() != code || w.status.GetSignal() != signal {
			b.errorf("Wait returns %v (%v), want code %d and signal %d", w.status, w.err, code, signal)
		}
	case <-time.After(b.Timeout):
		b.fatalf("Wait hasn't returned %v after the container ended", b.Timeout)
	}
	b.eventually("the container's first process has ended", func() bool { return !c.first.running() })
}

func (p *launcherPlugin) signal(c *launched, number int32) {
	ctx, cancel := p.bench.call()
	defer cancel()
	_, err := p.launcher.Signal(ctx, &isolatorv1.SignalRequest{OperationId: rand.Text(), Container: c.Container, Signal: number})
	if err != nil {
		p.bench.fatalf("Signal %d: %v", number, err)
	}
}

// forget cleans up a container, and checks that nothing is left.
func (p *launcherPlugin) forget(c *launched) {
	p.cleanup(c.Container)
	p.bench.eventually("the container's first process has ended after Cleanup", func() bool { return !c.first.running() })
	select {
	case w := <-p.begin(c):
		if status.Code(w.err) != codes.NotFound {
			p.bench.errorf("Wait for a container that was cleaned up returns %v %v, want NOT_FOUND", w.status, w.err)
		}
	case <-time.After(p.bench.Timeout):
		p.bench.errorf("Wait for a container that was cleaned up doesn't return, want NOT_FOUND")
	}
}

// crash kills the plugin, but not the processes that it has started.
func (p *plugin) crash() {
	killGroup(p.cmd.Process)
	<-p.exited
	p.stdin.Close()
}

func (c *launched) output(name string) string {
	text, _ := os.ReadFile(filepath.Join(c.sandbox, name)) // a missing file counts as empty
	return string(text)
}

// checkConfined launches a container whose command has another user and no rights.
func checkConfined(b *bench) {
	if runtime.GOOS != "linux" || os.Geteuid() != 0 {
		b.skip("only root on Linux can start commands as another user")
	}
	const nobody = 65534
	p := b.launcher(b.dataDir(), newInstance())
	c := p.claimed(`id -u; id -g; id -G; pwd; grep -e CapBnd -e NoNewPrivs /proc/self/status`)
	c.request.Confinement = &isolatorv1.Confinement{
		Uid: nobody, Gid: nobody, Gids: []uint32{1}, Cwd: "/", Capabilities: &isolatorv1.Capabilities{}, NoNewPrivileges: true,
	}
	ctx, cancel := b.call()
	defer cancel()
	response, err := p.launcher.Launch(ctx, c.request)
	if status.Code(err) == codes.FailedPrecondition {
		p.cleanup(c.Container)
		return
	}
	if err != nil {
		b.fatalf("Launch: %v", err)
	}
	p.setFirst(c, int(response.GetPid()))
	p.start(c)
	select {
	case <-p.begin(c):
	case <-time.After(b.Timeout):
		b.fatalf("Wait hasn't returned after %v", b.Timeout)
	}
	if got, want := c.output("stdout"), "65534\n65534\n65534 1\n/\nCapBnd:\t0000000000000000\nNoNewPrivs:\t1\n"; got != want {
		b.errorf("the command finds the IDs, the working directory and the rights %q, but Launch asked for %q", got, want)
	}
	p.forget(c)
}

func checkLaunched(b *bench) {
	p := b.launcher(b.dataDir(), newInstance())
	c := p.launch(`echo "$KIT"; echo aside >&2; exit 7`)
	wait := p.begin(c)
	p.runs(wait)
	if out := c.output("stdout"); out != "" {
		b.errorf("the command ran before Start: it wrote %q", out)
	}
	p.start(c)
	p.start(c)
	p.ends(c, wait, 7, 0)
	p.start(c)
	p.ends(c, p.begin(c), 7, 0)
	if out, aside := c.output("stdout"), c.output("stderr"); out != "kit\n" || aside != "aside\n" {
		b.errorf("stdout has %q and stderr has %q, want %q and %q", out, aside, "kit\n", "aside\n")
	}
	p.forget(c)
}

// checkHeld repeats Launch, also after a restart of the plugin. Then it cleans up a container that was started and one that
// wasn't.
func checkHeld(b *bench) {
	dir, instance := b.dataDir(), newInstance()
	p := b.launcher(dir, instance)
	c, runs := p.launch("echo ran; sleep 1000"), p.launch("sleep 1000 & sleep 1000")
	p.start(runs)
	same := func(what string) {
		if pid := p.repeatLaunch(c); pid != c.first.pid {
			b.errorf("%s returns process %d, but the first call returned %d", what, pid, c.first.pid)
		}
	}
	same("Launch with the same operation_id")
	c.request.OperationId = rand.Text()
	same("Launch with another operation_id")
	p.crash()
	p = b.launcher(dir, instance, c.Container, runs.Container)
	if !p.can(isolator.CanTellState) { // see lost
		same("Launch after a restart")
	}
	if out := c.output("stdout"); out != "" {
		b.errorf("the command ran without Start: it wrote %q", out)
	}
	p.forget(c)
	p.forget(runs)
	p.crash()
	b.launcher(dir, instance)
}

func checkSignals(b *bench) {
	const term, kill = 15, 9
	p := b.launcher(b.dataDir(), newInstance())
	asked, deaf, never := p.launch("exec sleep 1000"), p.launch(`trap "" TERM; echo deaf; sleep 1000`), p.launch("echo ran")
	for _, c := range []*launched{asked, deaf} {
		p.start(c)
	}
	waits := []<-chan waited{p.begin(asked), p.begin(deaf), p.begin(never)}
	b.eventually("the command is running", func() bool { return deaf.output("stdout") != "" })
	p.runs(waits[0])
	p.signal(asked, term)
	p.ends(asked, waits[0], 0, term)
	p.signal(deaf, term)
	p.runs(waits[1])
	p.signal(deaf, kill)
	p.ends(deaf, waits[1], 0, kill)
	p.signal(never, kill)
	select {
	case <-waits[2]:
	case <-time.After(b.Timeout):
		b.errorf("SIGKILL doesn't end a container whose command hasn't started")
	}
	ctx, cancel := b.call()
	defer cancel()
	_, err := p.launcher.Signal(ctx, &isolatorv1.SignalRequest{OperationId: rand.Text(), Container: asked.Container, Signal: term})
	if err != nil && status.Code(err) != codes.NotFound {
		b.errorf("Signal for a container that has ended returns %v, want NOT_FOUND", err)
	}
	for _, c := range []*launched{asked, deaf, never} {
		p.forget(c)
	}
	if out := never.output("stdout"); out != "" {
		b.errorf("the command ran although its container was killed before Start: it wrote %q", out)
	}
}

// checkOutlives kills the plugin while it has a running container, one that ends meanwhile, and one that hasn't started.
func checkOutlives(b *bench) {
	dir, instance := b.dataDir(), newInstance()
	p := b.launcher(dir, instance)
	gate := filepath.Join(b.dataDir(), "open")
	runs, ends, held := p.launch("exec sleep 1000"), p.launch("until [ -e "+gate+" ]; do sleep 0.05; done; exit 5"), p.launch("exit 6")
	p.start(runs)
	p.start(ends)
	p.crash()
	if err := os.WriteFile(gate, nil, 0o600); err != nil {
		b.fatalf("%v", err)
	}
	if runs.first.pid != 0 && !runs.first.running() {
		b.errorf("the container ended when the plugin was killed")
	}
	b.eventually("a container ends while the plugin isn't running", func() bool { return !ends.first.running() })
	p = b.launcher(dir, instance, runs.Container, ends.Container, held.Container)
	p.ends(ends, p.begin(ends), 5, 0)
	if !p.lost(held) {
		p.start(held)
		p.ends(held, p.begin(held), 6, 0)
	}
	p.start(runs)
	wait := p.begin(runs)
	p.runs(wait)
	p.signal(runs, 15)
	p.ends(runs, wait, 0, 15)
	for _, c := range []*launched{runs, ends, held} {
		p.forget(c)
	}
}

// checkDrainWaiting drains the plugin, as a reload does, while a container is running.
func checkDrainWaiting(b *bench) {
	p := b.launcher(b.dataDir(), newInstance())
	c := p.launch("exec sleep 1000")
	p.start(c)
	wait := p.begin(c)
	p.runs(wait)
	ctx, cancel := b.call()
	defer cancel()
	if _, err := p.Drain(ctx, &pluginv1.DrainRequest{}); err != nil {
		b.fatalf("Drain while Wait is open: %v", err)
	}
	select {
	case w := <-wait:
		if status.Code(w.err) != codes.Unavailable {
			b.errorf("Wait returns %v %v when the plugin drains, want UNAVAILABLE without a message", w.status, w.err)
		}
	case <-time.After(b.Timeout):
		b.errorf("Wait hasn't returned %v after Drain", b.Timeout)
	}
	if c.first.pid != 0 && !c.first.running() {
		b.errorf("the container ended when the plugin drained")
	}
}
