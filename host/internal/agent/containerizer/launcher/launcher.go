package launcher

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher"
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	"github.com/mezzo-cluster/mezzo/internal/sys/proc"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Launcher is a containerizer. Its methods are safe for concurrent use.
type Launcher struct {
	config    Config
	folder    string
	boot      string
	began     time.Time
	null      *os.File
	events    chan containerizer.Event
	cache     *cache // nil without one
	isolators []*isolatorState
	builtIn   *isolatorState // see Config.Runtime
	volumes   *volumes
	captures  sync.Map // by the containerizer.VolumeRef that each makes
	shippers  shippers
	images    isolator.ImageStore // nil if containers can't have images
	devices   []isolator.Device
	ids       idRanges
	ports     string // see offerPorts
	queues
	group  sync.WaitGroup
	ctx    context.Context //nolint:containedctx // the life of the launcher, ended by Close
	cancel context.CancelCauseFunc

	// Locks are taken in this order: mu, a container's mu, that of its process, spawning.
	spawning   sync.Mutex
	mu         sync.Mutex
	closed     bool // written with both
	containers map[string]*container
	lingering  map[string]*attachments // see linger
	complaints loop.Complaints
}

var _ containerizer.Containerizer = (*Launcher)(nil)

// errClosed is why contexts end when the launcher is closed. Containers keep running.
var errClosed = errors.New("the containerizer is closed")

// eventBuffer is how many events can wait for the agent before containers have to.
const eventBuffer = 1024

// New returns a launcher and makes its runtime folder. Call Recover before anything else.
func New(c Config) (*Launcher, error) {
	if err := c.complete(); err != nil {
		return nil, err
	}
	l := &Launcher{
		config:     c,
		began:      time.Now(),
		folder:     filepath.Join(c.RuntimeDir, c.Instance),
		events:     make(chan containerizer.Event, eventBuffer),
		containers: map[string]*container{},
		lingering:  map[string]*attachments{},
	}
	var err error
	if l.devices, err = findDevices(c.AllowedDevices); err != nil {
		return nil, err
	}
	if l.boot, err = proc.BootID(); err != nil {
		return nil, err
	}
	for _, folder := range []string{l.folder, l.controlFolder()} {
		if err := os.MkdirAll(folder, 0o700); err != nil {
			return nil, fmt.Errorf("make the runtime folder: %w", err)
		}
	}
	left, _ := filepath.Glob(filepath.Join(l.controlFolder(), "stream-*")) // by an agent that was killed; see newStream
	for _, socket := range left {
		_ = os.Remove(socket)
	}
	if l.null, err = os.OpenFile(os.DevNull, os.O_RDWR, 0); err != nil {
		return nil, err
	}
	l.ctx, l.cancel = context.WithCancelCause(context.Background())
	l.builtIn = newIsolatorState(c.Runtime)
	l.builtIn.builtIn = true
	l.shippers = newShippers(c)
	l.volumes = newVolumes(c.Volumes)
	for _, i := range c.Isolators {
		l.isolators = append(l.isolators, newIsolatorState(i))
	}
	if l.cache, err = openCache(c.CacheFolder, c.CacheSize, c.Fetches); err != nil {
		return nil, err
	}
	if c.Images != nil && c.mounts() {
		l.images, _ = c.Runtime.Launcher.(isolator.ImageStore) // a plugin that is down can't declare the ability
	}
	return l, l.offerPorts()
}

// complete fills in the defaults, and returns an error if the configuration can't work.
func (c *Config) complete() error {
	if c.LaunchTimeout <= 0 {
		c.LaunchTimeout = time.Minute
	}
	if c.Logger == nil {
		c.Logger = slog.Default()
	}
	if c.ImageCounts == nil {
		c.ImageCounts = &ImageCounts{}
	}
	if c.Fetches == nil {
		c.Fetches = &fetcher.Counts{}
	}
	if err := c.Privileges.check(); err != nil {
		return err
	}
	if c.Runtime.Launcher == nil {
		return errors.New("there is no container runtime")
	}
	if c.Instance == "" || !filepath.IsLocal(c.Instance) || filepath.Base(c.Instance) != c.Instance {
		return fmt.Errorf("use instance %q: it is not a valid file name", c.Instance)
	}
	for _, program := range []string{c.InitPath, c.FetchPath} {
		if info, err := os.Stat(program); err != nil {
			return fmt.Errorf("find a program that the agent needs: %w", err)
		} else if info.IsDir() || info.Mode()&0o111 == 0 && !onWindows {
			return fmt.Errorf("find a program that the agent needs: %s is not a program", program)
		}
	}
	return nil
}

// Events returns the channel that reports what happens to containers.
func (l *Launcher) Events() <-chan containerizer.Event { return l.events }

// Launch starts a container; see containerizer.Containerizer.
func (l *Launcher) Launch(ctx context.Context, spec containerizer.Spec) error {
	if spec.ID == "" || filepath.Base(spec.ID) != spec.ID || !filepath.IsLocal(spec.ID) || len(spec.ID) > maxID {
		return fmt.Errorf("launch container %q: the id is not a valid file name", spec.ID)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return fmt.Errorf("launch container %q: %w", spec.ID, errClosed)
	}
	if _, ok := l.containers[spec.ID]; ok {
		return fmt.Errorf("launch container %q: the id is in use", spec.ID)
	}
	c := l.newContainer(spec.ID, newRecord(l.boot, spec))
	c.spec, c.size = spec, launchSize{open: !spec.Debug, resources: spec.Resources, limits: spec.Limits}
	c.beginTrace(ctx)
	if err := l.nest(c); err != nil {
		c.cancel(nil)
		return fmt.Errorf("launch container %q in %q: %w", spec.ID, spec.Parent, err)
	}
	l.containers[spec.ID] = c
	l.group.Go(func() { l.run(c) })
	return nil
}

// maxID is the most bytes that a container's id may have.
const maxID = 242

// Kill sends a signal to the command's process group. SIGKILL ends all processes of the container, as Destroy does.
func (l *Launcher) Kill(_ context.Context, id string, signal syscall.Signal) error {
	c := l.find(id)
	if c == nil {
		return fmt.Errorf("signal container %q: %w", id, containerizer.ErrUnknownContainer)
	}
	if signal == syscall.SIGKILL {
		c.kill()
		return nil
	}
	if err := c.signal(isolator.SignalRequest{Signal: int(signal)}); err != nil {
		return fmt.Errorf("signal container %q: %w", id, err)
	}
	return nil
}

// Destroy ends a container, or forgets one that has ended; see containerizer.Containerizer.
func (l *Launcher) Destroy(_ context.Context, id string) {
	c := l.find(id)
	if c == nil {
		return
	}
	if c.destroy() {
		l.forget(c)
	}
}

// Update changes a container's resources and limits; see containerizer.Containerizer.
func (l *Launcher) Update(ctx context.Context, id string, r resource.Resources, limits map[string]resource.Limit, hurry <-chan struct{}) error {
	c := l.find(id)
	if c == nil {
		return fmt.Errorf("update container %q: %w", id, containerizer.ErrUnknownContainer)
	}
	if c.resizeLaunch(r, limits) {
		return nil
	}
	if err := c.awaitStart(ctx); err != nil {
		return fmt.Errorf("update container %q: %w", id, err)
	}
	c.changing.Lock()
	defer c.changing.Unlock()
	// The container can make each change of its volumes fail or wait. It must get its new limits anyway.
	dropped := l.dropPersistent(ctx, c, r)
	err := l.updateIsolators(ctx, c, r, limits)
	if sdk.CodeOf(dropped) == sdk.ResourceExhausted || err == nil {
		err = dropped
	}
	if err == nil {
		err = l.addPersistent(ctx, c, r, limits, hurry)
	}
	if err != nil {
		return fmt.Errorf("update container %q: %w", id, err)
	}
	return nil
}

// updateIsolators passes a container's new resources to the isolators. It keeps going after a failure, because a task can cause one, for example by
// filling the disk. ResourceExhausted stops it and takes priority over other errors: the agent then ends the container unless it shrinks.
func (l *Launcher) updateIsolators(ctx context.Context, c *container, r resource.Resources, limits map[string]resource.Limit) (first error) {
	// A tenant can keep an isolator busy with this call. If the clean-up waited for it, the ended container's ports would still be mapped
	// when others get them.
	ctx, stop := c.untilHurried(ctx, nil)
	defer stop(nil)
	for _, i := range l.limiters() {
		if !c.knownTo(i) {
			continue
		}
		err := i.call(ctx, func(ctx context.Context) error {
			if c.reached(ended) {
				return nil
			}
			return i.Isolator.Update(ctx, isolator.UpdateRequest{
				Container: c.forIsolator(l.config.Instance, i), Resources: r, Limits: limits, Volumes: forIsolators(c.recorded().Persistent),
			})
		})
		if c.reached(ended) {
			return first
		}
		if sdk.CodeOf(err) == sdk.ResourceExhausted {
			return i.named(err)
		}
		if err != nil && first == nil {
			first = i.named(err)
		}
	}
	return first
}

// Status returns what is known about the containers; see containerizer.Containerizer.
func (l *Launcher) Status(_ context.Context, ids []string) (map[string]containerizer.Status, error) {
	status := make(map[string]containerizer.Status, len(ids))
	for _, id := range ids {
		if c := l.find(id); c != nil {
			status[id] = c.status()
		}
	}
	return status, nil
}

// Close stops watching the containers, which keep running, and closes the events' channel.
func (l *Launcher) Close() error {
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		return nil
	}
	l.spawning.Lock()
	l.closed = true
	l.spawning.Unlock()
	l.mu.Unlock()
	l.cancel(errClosed)
	l.group.Wait()
	l.shippers.wait()
	close(l.events)
	if own, ok := l.builtIn.Launcher.(io.Closer); ok {
		_ = own.Close() // nothing is lost
	}
	for _, folder := range []string{l.folder, l.controlFolder(), l.folder + ".bundle"} {
		_ = os.Remove(folder) // fails while the runtime has files of containers there
	}
	return l.null.Close()
}

func (l *Launcher) find(id string) *container {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.containers[id]
}

// spawn runs f in the background, unless the launcher is closed. Close waits for it.
func (l *Launcher) spawn(f func()) {
	l.spawning.Lock()
	defer l.spawning.Unlock()
	if !l.closed {
		l.group.Go(f)
	}
}

// emit reports an event. After Close it does nothing.
func (l *Launcher) emit(e containerizer.Event) {
	select {
	case l.events <- e:
	case <-l.ctx.Done():
	}
}

// controlFolder returns the folder of all sockets, which only the agent's user can enter and no container sees. The built-in runtime has
// its own there, too.
func (l *Launcher) controlFolder() string { return l.folder + ".control" }
