//go:build linux

// Package cgroups is an isolator that limits containers with Linux control groups, version 1 or 2. It sets a CPU weight
// and a hard CPU limit, soft and hard memory limits, a limit on processes, and the devices that a container may use. It
// reports containers that run out of memory, and ends those above their requests when the machine does. Each container has its cgroups
// below root/instance, so agents on the same machine don't interfere.
//
// The package accesses the kernel's files directly, because a container needs only a dozen of them and must start within
// a millisecond. It imports only the SDK and golang.org/x/sys/unix.
package cgroups

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/sys/cgroupdir"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// hierarchy abstracts from the version of cgroups. It's immutable, so it can be used without locks.
type hierarchy interface {
	// create creates a container's cgroups if they don't exist, applies the settings, and returns their folders.
	create(g group, s settings) ([]string, error)
	// apply applies settings to cgroups that were just created (fresh) or to those of a running container.
	apply(g group, s settings, fresh bool) error
	// allow restricts a container to the devices that a rule allows. The rules start with usualDevices.
	allow(g group, rules []rule) error
	// remove tries to remove a container's cgroups. If it returns cgroupdir.ErrBusy, call it again.
	remove(g group) error
	// removeParents removes the parents that are empty.
	removeParents(g group)
	list(parent string) ([]string, error)
	paths(g group) []string
	// pids returns the folder in which the processes of a cgroup are counted.
	pids(path string) string
	// place returns the path of a container's cgroups for processes and performance events.
	place(g group) string
	// memory returns the folder in which a container's or an account's memory is counted.
	memory(g group) string
	// weigh gives an account the CPU weight and the protected memory of its containers, where these depend on the parent's.
	weigh(account group, weight, low int64) error
	// squeeze reclaims an account's memory until it has no more than most, and keeps it there, if that's possible without killing.
	squeeze(account group, most int64)
	// usage returns false if the container doesn't exist.
	usage(g group) (isolator.Usage, bool)
	outOfMemory(g group) memoryReport
	// counted returns the hierarchy in which the kernel counts performance events, or "" if containers aren't in it.
	counted() string
	watch(g group) (signals <-chan struct{}, stop func(), err error)
	// pressure returns nil if the kernel doesn't count pressure.
	pressure(g group) (*pressure, error)
}

// Isolator confines containers with cgroups.
type Isolator struct {
	config    Config
	hierarchy hierarchy
	log       *slog.Logger
	machine   int64    // the machine's memory in bytes
	pids      int64    // see usablePids; 0 if it isn't known
	free      int64    // see freeRemains
	plenty    int64    // remains are tolerated while more memory than this is available
	classes   *classes // nil without the controller net_cls

	slab func() int64 // see reclaimableSlab
	proc string       // the path of /proc

	mu      sync.Mutex
	records map[string]*record          // by group
	members map[string]map[*member]bool // by parent cgroup
	owners  map[string]string           // of the cgroups of nested containers that have none of their own, by ID

	accounts accounts
	overhead overhead
}

// New returns an isolator, or an error that says what is wrong with the machine or the configuration.
func New(_ context.Context, host sdk.Host, c Config) (*Isolator, error) {
	if os.Geteuid() != 0 {
		return nil, sdk.Errorf(sdk.FailedPrecondition, "can't create cgroups as user %d; run the agent as root, or remove this plugin", os.Geteuid())
	}
	h, err := open(c)
	if err != nil {
		return nil, err
	}
	machine, err := machineMemory()
	if err != nil {
		return nil, err
	}
	i := &Isolator{
		config: c, hierarchy: h, log: host.Logger, machine: machine, free: freeRemains, plenty: machine / 4, pids: usablePids(machinePids()),
		records: map[string]*record{}, members: map[string]map[*member]bool{}, owners: map[string]string{},
		accounts: accounts{byPath: map[string]*account{}, byContainer: map[string]*account{}}, slab: reclaimableSlab, proc: "/proc",
	}
	if v1, ok := h.(*separate); ok && v1.uses("net_cls") {
		i.classes = &classes{folder: v1.at["net_cls"], taken: map[uint16]string{}}
		if i.classes.first, err = c.firstClass(); err != nil {
			return nil, err
		}
	}
	s, err := newSampler(c, h.counted())
	if s != nil {
		go i.sample(s)
	}
	return i, err
}

// handleVersion is the version of the handle's format. Version 1 had no accounts. A plugin that knows only that one would take an account
// for an unknown container, and have all tasks in it killed, so it must refuse ours.
const handleVersion = 2

// handle is what the plugin must know about a container after a restart.
type handle struct {
	Root        string `json:"root"` // the configured root may change
	OOMScoreAdj int    `json:"oom_score_adj,omitempty"`
	Devices     bool   `json:"devices,omitempty"`     // the container's devices are to be limited
	Class       uint32 `json:"class,omitempty"`       // of network packets
	Owner       string `json:"owner,omitempty"`       // the container whose cgroups this one shares
	Tenant      string `json:"tenant,omitempty"`      // the principal, or the framework if it has none
	Account     string `json:"account,omitempty"`     // see group
	Memory      int64  `json:"memory,omitempty"`      // how many bytes it has requested at its start
	WithSwap    int64  `json:"with_swap,omitempty"`   // see settings
	Pids        int64  `json:"pids,omitempty"`        // see pidsLabel
	SurviveOOM  bool   `json:"survive_oom,omitempty"` // see surviveLabel
}

// open decodes a container's handle. Without a handle, it uses the current configuration.
func (i *Isolator) open(c isolator.Container) (group, handle, error) {
	h := handle{Root: i.config.Root}
	if len(c.Handle.Data) > 0 {
		if c.Handle.HandleVersion < 1 || c.Handle.HandleVersion > handleVersion {
			return group{}, h, sdk.Errorf(sdk.FailedPrecondition, "the handle of container %s has version %d, but only versions 1 to %d are supported",
				c.ID, c.Handle.HandleVersion, handleVersion)
		}
		if err := json.Unmarshal(c.Handle.Data, &h); err != nil {
			return group{}, h, sdk.Errorf(sdk.FailedPrecondition, "decode the handle of container %s: %w", c.ID, err)
		}
	}
	g, err := newGroup(h.Root, c)
	if g.account = h.Account; err == nil && len(c.Handle.Data) == 0 {
		g = i.locate(g)
	}
	return g, h, err
}

// Recover returns the containers that have cgroups of this agent but aren't in the request. It removes only the cgroups of tenants
// without containers.
func (i *Isolator) Recover(_ context.Context, r isolator.RecoverRequest) ([]isolator.Container, error) {
	roots := []string{i.config.Root}
	ours := map[string]bool{}
	for _, c := range r.Containers {
		g, h, err := i.open(c)
		if err != nil {
			return nil, err
		}
		if i.classes != nil && h.Class != 0 {
			i.classes.note(g.path(), h.Class)
		}
		if h.Owner != "" {
			i.mu.Lock()
			i.owners[c.ID] = h.Owner
			i.mu.Unlock()
		}
		i.readmit(g, h)
		ours[g.path()] = true
		if !slices.Contains(roots, g.root) {
			roots = append(roots, g.root)
		}
	}
	var unknown []isolator.Container
	for _, root := range roots {
		parent, err := newGroup(root, isolator.Container{ID: "any", Instance: r.Instance})
		if err != nil {
			return nil, err
		}
		ids, err := i.containers(parent.parent())
		if err != nil {
			return nil, withCode(fmt.Errorf("list the cgroups of this agent: %w", err))
		}
		if len(ids) == 0 {
			i.closeAccounts(parent)
			i.hierarchy.removeParents(parent)
		}
		i.protect(parent)
		for _, id := range ids {
			g := group{root: root, instance: r.Instance, id: id}
			if ours[g.path()] {
				continue
			}
			c := isolator.Container{ID: id, Instance: r.Instance}
			if c.Handle, err = newHandle(handle{Root: root, Account: i.locate(g).account}); err != nil {
				return nil, err
			}
			unknown = append(unknown, c)
		}
	}
	return unknown, nil
}

func newHandle(h handle) (isolator.Handle, error) {
	b, err := json.Marshal(h)
	return isolator.Handle{HandleVersion: handleVersion, Data: b}, err
}

// Prepare creates the container's cgroups. The plan tells the agent to start the container in them.
func (i *Isolator) Prepare(ctx context.Context, s isolator.Spec) (isolator.Plan, error) {
	g, err := newGroup(i.config.Root, s.Container)
	if err != nil {
		return isolator.Plan{}, err
	}
	if s.ShareCgroups {
		return i.shared(s.Container)
	}
	set := i.settingsOf(s.Resources, s.Limits)
	set.withSwap = numberLabel(s.Labels, swapLabel)
	set.lowerPids(numberLabel(s.Labels, pidsLabel))
	tenant := cmp.Or(s.Principal, s.Framework)
	if tenant != "" {
		g.account = accountName(tenant)
	}
	requested := claim{g, memoryOf(s.Resources), set.weight, set.request}
	i.admit(tenant, requested) // first, so that nobody removes the tenant's cgroup
	paths, err := i.hierarchy.create(g, set)
	if err == nil {
		err = i.settle(requested)
	}
	if err == nil {
		i.protect(g)
		err = i.coverOverhead(g.instance)
	}
	var class uint32
	if err == nil && i.classes != nil {
		class, err = i.classes.assign(g)
	}
	if err != nil {
		if sdk.CodeOf(err) == sdk.NotFound { // a parent was removed in the meantime
			err = sdk.Errorf(sdk.Aborted, "%w", err)
		}
		return isolator.Plan{}, errors.Join(err, i.remove(ctx, g))
	}
	h, err := newHandle(handle{
		Root: g.root, OOMScoreAdj: set.oomScoreAdj(memoryOf(s.Resources.NonRevocable()), i.machine), Devices: i.config.LimitDevices, Class: class,
		Tenant: tenant, Account: g.account, Memory: memoryOf(s.Resources), WithSwap: set.withSwap,
		SurviveOOM: s.Labels[surviveLabel] == "true", Pids: numberLabel(s.Labels, pidsLabel),
	})
	if err != nil {
		return isolator.Plan{}, err
	}
	return isolator.Plan{Handle: h, CgroupPaths: paths, NetClsClassID: class, CoversNested: true}, nil
}

// settingsOf computes the settings for a container.
func (i *Isolator) settingsOf(r resource.Resources, limits map[string]resource.Limit) settings {
	s := i.config.settingsOf(r, limits)
	if s.pids == 0 {
		memory := s.memory
		if i.config.StrictPids { // a higher limit costs a tenant nothing
			memory = s.request
		} else if memory == unlimited {
			memory = i.machine
		}
		s.pids = i.config.defaultPids(memory, i.machine, i.pids)
	}
	return s
}

// Isolate limits the container's devices, and sets how readily the kernel kills it when the machine runs out of memory.
// The agent has already put the first process into the plan's cgroups, and that process is setting up the container.
func (i *Isolator) Isolate(_ context.Context, r isolator.IsolateRequest) error {
	g, h, err := i.open(r.Container)
	if err != nil {
		return err
	}
	if h.Owner != "" {
		return nil
	}
	if h.Devices && i.config.LimitDevices {
		rules, err := rulesOf(r.Plan.Devices)
		if err != nil {
			return err
		}
		if err := i.hierarchy.allow(g, rules); err != nil {
			return err
		}
	}
	if h.OOMScoreAdj == 0 || r.PID <= 0 {
		return nil
	}
	return writeText("/proc/"+strconv.Itoa(r.PID), "oom_score_adj", strconv.Itoa(h.OOMScoreAdj))
}

// Update changes the limits of a running container. If it uses more memory than its new limit, it keeps the old one.
func (i *Isolator) Update(_ context.Context, r isolator.UpdateRequest) error {
	g, h, err := i.open(r.Container)
	if err != nil || h.Owner != "" {
		return err
	}
	set := i.settingsOf(r.Resources, r.Limits)
	set.withSwap = h.WithSwap
	set.lowerPids(h.Pids)
	if err = i.hierarchy.apply(g, set, false); sdk.CodeOf(err) == sdk.ResourceExhausted {
		set.memory = unlimited // it has more than its request
	}
	defer i.protect(g)
	i.raiseScores(g, set.oomScoreAdj(memoryOf(r.Resources.NonRevocable()), i.machine))
	return cmp.Or(err, i.settle(claim{g, memoryOf(r.Resources), set.weight, set.request}))
}

// raiseScores raises the oom_score_adj of a running container's processes. It may miss processes that are just starting. That does no
// harm: if the kernel kills any process, the whole container ends.
func (i *Isolator) raiseScores(g group, score int) {
	if score == 0 {
		return
	}
	pids, _ := cgroupdir.Members(i.hierarchy.pids(i.hierarchy.place(g))) // the container may have ended, and so may each process
	for _, pid := range pids {
		if folder := "/proc/" + strconv.Itoa(pid); count(folder, "oom_score_adj") < int64(score) {
			_ = write(folder, "oom_score_adj", int64(score))
		}
	}
}

func usesMore(s settings) error {
	return sdk.Errorf(sdk.ResourceExhausted, "the container uses more than the %d MB of memory that it's to have", s.memory>>20)
}

// Usage returns the resource usage of containers. It leaves out unknown ones.
func (i *Isolator) Usage(_ context.Context, r isolator.UsageRequest) (map[string]isolator.Usage, error) {
	out := make(map[string]isolator.Usage, len(r.Containers))
	var mu sync.Mutex
	var readers sync.WaitGroup
	const atOnce = 4 // nearly all the time goes into the kernel's files
	for part := range slices.Chunk(r.Containers, len(r.Containers)/atOnce+1) {
		readers.Go(func() {
			for _, c := range part {
				if u, ok := i.usageOf(c); ok {
					mu.Lock()
					out[c.ID] = u
					mu.Unlock()
				}
			}
		})
	}
	readers.Wait()
	return out, nil
}

func (i *Isolator) usageOf(c isolator.Container) (isolator.Usage, bool) {
	g, _, err := i.open(c)
	if err != nil {
		return isolator.Usage{}, false
	}
	u, ok := i.hierarchy.usage(g)
	u.Timestamp = time.Now()
	i.addCounts(&u, g)
	return u, ok
}

// Status returns the cgroups of containers. It leaves out unknown ones.
func (i *Isolator) Status(_ context.Context, r isolator.StatusRequest) (map[string]isolator.Status, error) {
	out := make(map[string]isolator.Status, len(r.Containers))
	for _, c := range r.Containers {
		g, h, err := i.open(c)
		if err != nil {
			continue
		}
		paths := slices.DeleteFunc(i.hierarchy.paths(g), missing)
		if len(paths) > 0 {
			out[c.ID] = isolator.Status{CgroupPaths: paths, NetClsClassID: h.Class}
		}
	}
	return out, nil
}

// Cleanup kills the container's processes and removes its cgroups. After Cleanup, Watch can still report that the container ran out of memory.
func (i *Isolator) Cleanup(ctx context.Context, r isolator.CleanupRequest) error {
	g, _, err := i.open(r.Container)
	if err != nil {
		return err
	}
	i.recordKills(g)
	if err := i.remove(ctx, g); err != nil {
		return err
	}
	i.close(g)
	i.mu.Lock()
	defer i.mu.Unlock()
	delete(i.owners, r.Container.ID)
	return nil
}

// killTimeout is how long killed processes may take to disappear. After that, the agent must try again.
const killTimeout = 5 * time.Second

// remove removes a container's cgroups and their empty parents.
func (i *Isolator) remove(ctx context.Context, g group) error {
	ctx, stop := context.WithTimeout(ctx, killTimeout)
	defer stop()
	pause := backoff.Backoff{First: time.Millisecond, Last: 50 * time.Millisecond}
	for {
		err := i.hierarchy.remove(g)
		switch {
		case err == nil:
			more := i.retire(g)
			_ = i.coverOverhead(g.instance) // the next launch tries again
			if !more {
				i.closeAccounts(g)
				i.hierarchy.removeParents(g)
			}
			i.protect(g)
			if i.classes != nil {
				i.classes.release(g.path())
			}
			return nil
		case !errors.Is(err, cgroupdir.ErrBusy):
			return withCode(err)
		}
		if pause.Wait(ctx) != nil {
			return sdk.Errorf(sdk.Unavailable, "%w", err)
		}
	}
}

// countMembers sets the number of processes, and of threads if the kernel counts them.
func countMembers(u *isolator.Usage, procs, pids string) {
	n := uint64(len(strings.Fields(read(procs, "cgroup.procs"))))
	u.Processes = small(&n)
	u.Threads = small(number(pids, "pids.current"))
}
