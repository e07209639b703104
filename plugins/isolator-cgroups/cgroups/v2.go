//go:build linux

package cgroups

import (
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/sys/cgroupdir"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// unified implements cgroups of version 2: one hierarchy for all controllers.
type unified struct {
	base   string
	wanted []string // the controllers that containers get
	swap   bool     // whether it is limited
	events *eventPoll

	together int64 // as in separate
}

// newUnified opens a hierarchy. Containers get more than the usual controllers.
func newUnified(c Config, more []string) (*unified, error) {
	events, err := newEventPoll()
	if err != nil {
		return nil, err
	}
	h := &unified{base: c.Hierarchy, swap: c.LimitSwap, wanted: slices.Clone(controllers), events: events, together: c.togetherPids(machinePids())}
	for _, name := range more {
		if name != "perf_event" { // always on
			h.wanted = append(h.wanted, onV2(name))
		}
	}
	return h, nil
}

func (h *unified) create(g group, s settings) ([]string, error) {
	folder := h.memory(g)
	if err := makeFolder(folder); err != nil {
		return nil, withCode(fmt.Errorf("make cgroup: %w", err))
	}
	if err := h.enable(g); err != nil {
		return nil, err
	}
	if err := limitTogether(filepath.Join(h.base, g.parent()), h.together); err != nil {
		return nil, err
	}
	if err := limitMemoryTogether(filepath.Join(h.base, g.parent()), "memory.max", "memory.current"); err != nil {
		return nil, err
	}
	if err := s.checkSwap(folder, "memory.swap.max", machineSwap()); err != nil {
		return nil, err
	}
	return []string{folder}, h.apply(g, s, true)
}

// enable turns on the controllers in all parents of the container's cgroup, unless they are already on.
func (h *unified) enable(g group) error {
	parent := path.Dir(g.nested())
	on := strings.Fields(read(filepath.Join(h.base, parent), "cgroup.subtree_control"))
	if len(lacking(on, h.wanted)) == 0 {
		return nil
	}
	above := h.base
	for _, name := range append([]string{""}, strings.Split(parent, "/")...) {
		above = filepath.Join(above, name)
		if err := writeText(above, "cgroup.subtree_control", "+"+strings.Join(h.wanted, " +")); err != nil {
			return fmt.Errorf("enable controllers in %s: %w", above, err)
		}
	}
	return nil
}

func (h *unified) apply(g group, s settings, fresh bool) error {
	folder := h.memory(g)
	if err := write(folder, "cpu.weight", s.weight); err != nil {
		return err
	}
	if s.quota != unlimited || !fresh {
		quota := "max"
		if s.quota != unlimited {
			quota = strconv.FormatInt(s.quota, 10)
		}
		if err := writeText(folder, "cpu.max", quota+" "+strconv.Itoa(periodMicros)); err != nil {
			return err
		}
	}
	if err := write(folder, "memory.low", s.request); err != nil {
		return err
	}
	if err := h.applyMax(folder, s, fresh); err != nil {
		return err
	}
	if s.pids == 0 {
		return nil
	}
	return write(folder, "pids.max", s.pids+initThreadsV2)
}

func (h *unified) allow(g group, rules []rule) error {
	program, err := loadProgram(compile(rules))
	if err != nil {
		return withCode(err)
	}
	defer program.Close() // the cgroup keeps it
	return withCode(attach(program, h.memory(g)))
}

// initThreadsV2 is how many threads mezzo-init may have. They all count against the process limit.
const initThreadsV2 = 8

// applyMax sets the hard memory limit. The kernel would kill a container that uses more, apart from caches, so that's an error.
func (h *unified) applyMax(folder string, s settings, fresh bool) error {
	if !fresh && s.memory != unlimited {
		if used := table(folder, "memory.stat"); used["anon"]+used["shmem"] > uint64(s.memory) { //nolint:gosec // not negative
			return usesMore(s)
		}
	}
	if err := h.applySwap(folder, s); err != nil {
		return err
	}
	if s.memory == unlimited {
		return writeText(folder, "memory.max", "max")
	}
	return write(folder, "memory.max", s.memory)
}

// applySwap keeps memory and swap together within their limit. The kernel limits them separately, so swap gets what the memory limit leaves.
func (h *unified) applySwap(folder string, s settings) error {
	limit, ok := s.swapLimit(h.swap, folder, "memory.swap.max")
	if !ok {
		return nil
	}
	if limit == unlimited {
		return writeText(folder, "memory.swap.max", "max")
	}
	return write(folder, "memory.swap.max", limit-s.memory)
}

func (h *unified) remove(g group) error {
	folder := h.memory(g)
	err := cgroupdir.Remove(folder)
	if errors.Is(err, cgroupdir.ErrBusy) {
		// Let the kernel kill processes that fork as fast as they are killed.
		if e := writeText(folder, "cgroup.kill", "1"); e != nil && !errors.Is(e, os.ErrNotExist) {
			err = errors.Join(err, e)
		}
	}
	return err
}

func (h *unified) removeParents(g group) { _ = cgroupdir.RemoveEmpty(h.base, g.parent()) }

func (h *unified) list(parent string) ([]string, error) {
	return cgroupdir.Children(filepath.Join(h.base, parent))
}

func (h *unified) paths(g group) []string { return []string{h.memory(g)} }

func (h *unified) usage(g group) (isolator.Usage, bool) {
	folder := h.memory(g)
	if _, err := os.Stat(folder); err != nil {
		return isolator.Usage{}, false
	}
	const micros = 1e6
	cpu, stat := table(folder, "cpu.stat"), table(folder, "memory.stat")
	quota, _, _ := strings.Cut(read(folder, "cpu.max"), " ")
	u := isolator.Usage{
		CPUsUserTimeSecs:      seconds(entry(cpu, "user_usec"), micros),
		CPUsSystemTimeSecs:    seconds(entry(cpu, "system_usec"), micros),
		CPUsNrPeriods:         small(entry(cpu, "nr_periods")),
		CPUsNrThrottled:       small(entry(cpu, "nr_throttled")),
		CPUsThrottledTimeSecs: seconds(entry(cpu, "throttled_usec"), micros),
		CPUsSoftLimit:         seconds(number(folder, "cpu.weight"), weightPerCPU),
		CPUsLimit:             quotaOf(quota),
		MemTotalBytes:         number(folder, "memory.current"),
		MemKmemUsageBytes:     entry(stat, "kernel"),
		MemKmemTCPUsageBytes:  entry(stat, "sock"),
		MemSoftLimitBytes:     number(folder, "memory.low"),
		MemLimitBytes:         number(folder, "memory.max"),
		MemCacheBytes:         entry(stat, "file"),
		MemFileBytes:          entry(stat, "file"),
		MemRSSBytes:           entry(stat, "anon"),
		MemAnonBytes:          entry(stat, "anon"),
		MemMappedFileBytes:    entry(stat, "file_mapped"),
		MemSwapBytes:          number(folder, "memory.swap.current"),
		MemUnevictableBytes:   entry(stat, "unevictable"),
		Pressure:              stalls(folder),
	}
	if slices.Contains(h.wanted, "io") {
		u.BlockIO = blockIOv2(folder)
	}
	countMembers(&u, folder, folder)
	return u, true
}

func (h *unified) outOfMemory(g group) memoryReport {
	folder := h.memory(g)
	r := memoryReport{kills: table(folder, "memory.events")["oom_kill"]}
	if r.kills == 0 { // the rest is more expensive to read
		return r
	}
	r.stat, r.limit = read(folder, "memory.stat"), number(folder, "memory.max")
	if r.used = number(folder, "memory.peak"); r.used == nil { // before Linux 5.19
		r.used, r.peakUnknown = number(folder, "memory.current"), true
	}
	return r
}

func (h *unified) counted() string { return h.base }

// pressure returns nil: version 2 doesn't count such events.
func (h *unified) pressure(group) (*pressure, error) { return nil, nil } //nolint:nilnil // nothing to count is no error

// watch returns a channel that gets a value each time the container may have run out of memory, until stop is called.
func (h *unified) watch(g group) (<-chan struct{}, func(), error) {
	return h.events.watch(filepath.Join(h.memory(g), "memory.events"))
}

func (h *unified) pids(path string) string { return filepath.Join(h.base, path) }

func (h *unified) memory(g group) string { return filepath.Join(h.base, g.nested()) }

func (h *unified) place(g group) string { return g.nested() }

// weigh is needed because the kernel first divides CPU time and protection among the accounts.
func (h *unified) weigh(account group, weight, low int64) error {
	if err := write(h.memory(account), "cpu.weight", min(max(weight, minWeight), maxWeight)); err != nil {
		return err
	}
	return write(h.memory(account), "memory.low", max(low, 0))
}

func (h *unified) squeeze(account group, most int64) {
	high := "max"
	if most != unlimited {
		high = strconv.FormatInt(most, 10)
	}
	_ = writeText(h.memory(account), "memory.high", high) // the cgroup may be gone
}
