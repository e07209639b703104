//go:build linux

// Package gpu is an isolator that gives containers whole GPUs of their own, or parts of a GPU that one framework's tasks share.
// It contributes the resource gpus to the agent. The package decides who gets which GPU; a [Driver] knows the hardware.
//
// It doesn't keep containers away from other GPUs itself. It puts the container's GPUs into the plan, and isolator-cgroups
// allows these and denies all others.
package gpu

import (
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/container/gpupart"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Config is the plugin's config block.
type Config struct {
	Devices    []string `config:"devices" doc:"The GPUs that tasks may use, by UUID (GPU-..., MIG-...) or by index (0, or 0:1 for a MIG device), as nvidia-smi -L shows them. Without it, all of them. Prefer UUIDs: indexes can change when a GPU fails."`
	DriverRoot string   `config:"driver_root" default:"/" doc:"Folder in which NVIDIA's driver is installed, with its usr and dev, such as /run/nvidia/driver for a driver that runs in a container."`
	Optional   bool     `config:"optional" doc:"Start without GPUs if the driver is missing, fails or finds none, and keep trying it."`
}

// GPU is a GPU, or a MIG device: a part of a GPU that works like one.
type GPU struct {
	UUID string
	// Model is the product's name, and Memory its size in bytes. They're zero if the driver can't tell.
	Model  string
	Memory uint64
	// Devices are the device files that a container needs to use it, where the driver expects them, such as /dev/nvidia0. They're
	// empty until a check has found them.
	Devices []isolator.Device
}

// Users are the IDs of the processes that use a GPU.
type Users struct{ Computing, Drawing []int }

// Driver tells about the machine's GPUs. All calls can hang if the hardware is broken.
type Driver interface {
	// Find returns the GPUs with these UUIDs or indexes, or all if there are none, and the names that it doesn't know.
	Find(names []string) (found []GPU, unknown []string, err error)
	// Topology returns how close GPUs are to each other. The error is errors.ErrUnsupported if the driver or the GPUs can't tell.
	Topology(uuids []string) (Topology, error)
	// Devices returns a GPU's device files. It makes missing ones, also those of Shared, and returns an error if it can't.
	Devices(uuid string) ([]isolator.Device, error)
	// Check measures a GPU. It returns an error if no new task should get the GPU, and a [FailedError] if the GPU's task must end.
	Check(uuid string) (isolator.GPUUsage, error)
	// Users returns the processes that use a GPU, as far as the driver knows.
	Users(uuid string) Users
	// Shared returns the device files that every container with a GPU needs.
	Shared() ([]isolator.Device, error)
	// Files returns the driver's libraries and programs.
	Files() ([]File, error)
	// CUDA returns the major version of CUDA that the driver is made for, or 0.
	CUDA() int
}

// Isolator gives GPUs to containers.
type Isolator struct {
	driver  Driver
	root    string // where the driver is installed
	log     *slog.Logger
	memory  memory
	ledger  *ledger
	monitor *monitor
	// cleanups maps each watched container to a channel that is closed when the container has been cleaned up.
	cleanups sync.Map

	attributes map[string]string
	// late gets the answer of a driver that was too slow at the start. It's nil if the driver has answered in time.
	late <-chan answer
}

// answer is the result of Driver.Find.
type answer struct {
	found   []GPU
	unknown []string
	err     error
}

// startTimeout is how long the driver may take at the start. The agent waits for 30 seconds.
const startTimeout = 20 * time.Second

// New finds the GPUs.
func New(ctx context.Context, host sdk.Host, c Config, driver Driver) (*Isolator, error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	answers := make(chan answer, 1)
	go func() {
		var a answer
		a.found, a.unknown, a.err = driver.Find(c.Devices)
		answers <- a
	}()
	var a answer
	var late <-chan answer
	select {
	case a = <-answers:
	case <-ctx.Done():
		late, a.err = answers, sdk.Errorf(sdk.Unavailable, "NVIDIA's driver hasn't answered for %v", startTimeout)
	}
	i := &Isolator{driver: driver, root: c.DriverRoot, log: host.Logger, memory: recall(host.DataDir, c.Devices), ledger: newLedger(a.found)}
	i.late = late
	missing := i.memory.missing(a.found)
	if len(a.unknown) > 0 && len(missing) < len(a.unknown) {
		return nil, sdk.ConfigError(sdk.Errorf(sdk.FailedPrecondition, "this machine has no GPU %s; `nvidia-smi -L` lists them", strings.Join(a.unknown, ", ")), "devices")
	}
	if len(a.found)+len(missing) == 0 { // an agent that has had GPUs starts without them, so that it can recover its tasks
		if !c.Optional {
			return nil, cmp.Or(a.err, sdk.Errorf(sdk.FailedPrecondition, "this machine has no GPUs; remove this plugin from the configuration"))
		}
		i.log.Warn("no GPUs found; starting without them", "error", a.err)
	}
	if i.attributes = attributes(a.found); len(missing) > 0 && i.memory.Attributes != nil {
		i.attributes = i.memory.Attributes // the GPUs may come back while the agent runs, and it takes attributes only at its start
	}
	if c.Optional && len(i.memory.GPUs) == 0 {
		i.remember() // an agent that has started without GPUs doesn't call Recover now, but restarts when it sees the list
	}
	learned := i.learnTopology()
	i.monitor = newMonitor(ctx, i.check, a.found, missing)
	i.monitor.absence = i.memory.explain(missing, a.err)
	select {
	case <-learned:
	case <-ctx.Done():
	}
	return i, nil
}

// AwaitLateAnswer returns false at once if the driver has answered in time at the start.
// Otherwise, it returns true when the driver answers.
func (i *Isolator) AwaitLateAnswer() bool {
	if i.late != nil {
		<-i.late
	}
	return i.late != nil
}

// check measures a GPU. It returns an error if no task should get it.
func (i *Isolator) check(uuid string, search bool) (isolator.GPUUsage, error) {
	devices, lacking := i.driver.Devices(uuid)
	if lacking == nil {
		i.ledger.setDevices(uuid, devices)
	}
	usage, err := i.driver.Check(uuid)
	return usage, cmp.Or(err, lacking, i.evict(uuid, search))
}

// handleVersion is the version of the handle's format.
const handleVersion = 1

// handle is what the plugin must know about a container after a restart.
type handle struct {
	GPUs []string `json:"gpus"` // UUIDs
	// Shares is set for a holder, and Part for a part. A plugin that ignores them still knows that the GPU is in use.
	Shares *holderName `json:"shares,omitempty"`
	Part   *part       `json:"part,omitempty"`
}

// Recover learns from the handles which GPUs are in use. There is nothing on the machine to clean up.
func (i *Isolator) Recover(_ context.Context, r isolator.RecoverRequest) ([]isolator.Container, error) {
	held, handles := map[string][]string{}, map[string]handle{}
	for _, c := range r.Containers {
		if held[c.ID] = nil; len(c.Handle.Data) == 0 {
			continue
		}
		if c.Handle.HandleVersion != handleVersion {
			return nil, sdk.Errorf(sdk.FailedPrecondition, "the handle of container %s has version %d, but only version %d is supported",
				c.ID, c.Handle.HandleVersion, handleVersion)
		}
		var h handle
		if err := json.Unmarshal(c.Handle.Data, &h); err != nil {
			return nil, sdk.Errorf(sdk.FailedPrecondition, "decode the handle of container %s: %w", c.ID, err)
		}
		held[c.ID], handles[c.ID] = h.GPUs, h
	}
	i.ledger.restore(held, r.Ended)
	i.ledger.restoreSharing(handles)
	i.remember()
	return nil, nil
}

func (i *Isolator) remember() {
	if err := i.memory.save(i.ledger.all(), i.attributes); err != nil {
		i.log.Warn("can't save the list of GPUs; after a restart, the agent won't notice if one of them is missing", "error", err)
	}
}

// Prepare gives the container as many GPUs as its resources say, or the GPU of its holder, and the driver's files if it wants them.
func (i *Isolator) Prepare(ctx context.Context, s isolator.Spec) (isolator.Plan, error) {
	var plan isolator.Plan
	gpus, h, err := i.acquire(ctx, s)
	if err == nil {
		plan, err = i.plan(gpus, h, s.Image == nil)
	}
	if err == nil {
		err = i.addDriver(&plan, s)
	}
	if err != nil {
		i.ledger.release(s.Container.ID)
		return isolator.Plan{}, err
	}
	if h.Shares != nil {
		i.ledger.addHolder(s.Container.ID, h.Shares)
	}
	return plan, nil
}

// awaitTimeout is how long Prepare waits for GPUs. That's enough for a search that is under way and for the next one.
const awaitTimeout = 2 * searchTimeout

// await is like assign, but waits for GPUs that are still being cleaned up or checked after their last task. The agent may have offered
// them already.
func (i *Isolator) await(ctx context.Context, s isolator.Spec) (gpus []GPU, err error) {
	poll(ctx, awaitTimeout, func() bool {
		gpus, err = i.assign(s)
		if err == nil || sdk.CodeOf(err) != sdk.ResourceExhausted {
			return true
		}
		return len(i.ledger.abandoned())+i.ledger.countFree(i.monitor.expected) < amount(s.Resources)
	})
	return gpus, err
}

// poll calls done until it returns true, the timeout has passed, or ctx ends. It returns the last result.
func poll(ctx context.Context, timeout time.Duration, done func() bool) bool {
	for began := time.Now(); !done(); {
		if time.Since(began) > timeout || backoff.Sleep(ctx, 50*time.Millisecond) != nil {
			return false
		}
	}
	return true
}

// assign returns a container's GPUs. A nested container uses those of its parent. If they aren't enough, it needs cgroups of its own.
func (i *Isolator) assign(s isolator.Spec) ([]GPU, error) {
	n, parents := amount(s.Resources), i.ledger.of(s.Container.Parent)
	switch {
	case n <= len(parents):
		i.ledger.share(s.Container.ID, s.Container.Parent)
		return parents, nil
	case s.ShareCgroups:
		return nil, tooFew(n, len(parents))
	}
	return i.ledger.take(s.Container.ID, n, i.monitor.works)
}

// Update fails if a container needs more GPUs than it has. It keeps those that it no longer needs, because it may have them open.
func (i *Isolator) Update(_ context.Context, r isolator.UpdateRequest) error {
	if n, has := amount(r.Resources), i.ledger.count(r.Container.ID); n > has {
		return tooFew(n, has)
	}
	return nil
}

func tooFew(needed, has int) error {
	return sdk.Errorf(sdk.FailedPrecondition, "%d GPUs are needed, but the executor was started with %d and can't get more: use a new executor", needed, has)
}

// plan lets a container use GPUs. A container without an image has the machine's files.
func (i *Isolator) plan(gpus []GPU, h handle, machine bool) (isolator.Plan, error) {
	if len(gpus) == 0 {
		return isolator.Plan{}, nil
	}
	devices, err := i.driver.Shared()
	if err != nil {
		return isolator.Plan{}, err
	}
	for _, g := range gpus {
		h.GPUs = append(h.GPUs, g.UUID)
		for _, d := range g.Devices {
			if !slices.Contains(devices, d) { // MIG devices share those of their GPU
				devices = append(devices, d)
			}
		}
	}
	for n := range devices {
		if machine {
			devices[n].Path = filepath.Join(i.root, devices[n].Path)
		}
	}
	env := []string{"NVIDIA_VISIBLE_DEVICES=" + strings.Join(h.GPUs, ",")}
	if h.Part != nil {
		env = append(env, gpupart.FractionVariable+"="+strconv.FormatFloat(h.Part.Fraction, 'g', -1, 64))
	}
	data, err := json.Marshal(h)
	return isolator.Plan{Handle: isolator.Handle{HandleVersion: handleVersion, Data: data}, Devices: devices, Env: env}, err
}

// amount returns how many GPUs there are among resources.
func amount(rs resource.Resources) int {
	var sum resource.Scalar
	for r := range rs.All() {
		if r.Name == name {
			sum += r.Scalar
		}
	}
	return int(sum / one)
}

// Isolate fails if the container could use other containers' GPUs.
func (i *Isolator) Isolate(_ context.Context, r isolator.IsolateRequest) error {
	if r.PID == 0 || len(i.ledger.of(r.Container.ID)) == 0 {
		return nil
	}
	confined, err := devicesLimited(r.Plan.CgroupPaths)
	if err == nil && !confined {
		err = sdk.Errorf(sdk.FailedPrecondition, "the container could use the GPUs of others: the agent's configuration needs the plugin"+
			" \"cgroups\" before this one, without limit_devices = false")
	}
	return err
}

// Usage says how busy the GPUs of containers are. It leaves out holders, because their parts account for their GPUs.
func (i *Isolator) Usage(_ context.Context, r isolator.UsageRequest) (map[string]isolator.Usage, error) {
	out := map[string]isolator.Usage{}
	for _, c := range r.Containers {
		gpus := i.ledger.of(c.ID)
		isHolder, p := i.ledger.sharing(c.ID)
		if len(gpus) == 0 || isHolder {
			continue
		}
		usage := i.monitor.usage(gpus)
		if p != nil {
			usage[0] = p.apportion(usage[0], i.ledger.sumFractions(p.Holder))
		}
		out[c.ID] = isolator.Usage{Timestamp: time.Now(), GPUs: usage}
	}
	return out, nil
}

// recheckTimeout is how long Cleanup waits for the driver.
const recheckTimeout = 5 * time.Second

// Cleanup takes the container's GPUs back. Nobody gets them until a check has found that it hasn't passed them on.
func (i *Isolator) Cleanup(ctx context.Context, r isolator.CleanupRequest) error {
	defer i.endWatch(r.Container.ID)
	i.ledger.endHolder(r.Container.ID) // the agent now kills a holder's parts; see Watch
	poll(ctx, partsTimeout, func() bool { return i.ledger.sumFractions(r.Container.ID) == 0 })
	gpus := i.ledger.of(r.Container.ID)
	i.monitor.withhold(gpus)
	i.ledger.release(r.Container.ID)
	ctx, cancel := context.WithTimeout(ctx, recheckTimeout)
	defer cancel()
	i.monitor.recheck(ctx, gpus)
	return nil
}
