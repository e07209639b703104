//go:build linux

package cgroups

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/cgroupdir"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// separate implements cgroups of version 1: a hierarchy for each controller, although some controllers may share one.
type separate struct {
	at   map[string]string // the hierarchy of each controller that the machine has
	all  []string          // without duplicates
	used []string          // those in which new containers get a cgroup
	swap bool

	strictBuffers bool

	accounts string // the hierarchy with the tenants' cgroups, if there is one

	together int64 // how many processes and threads all containers can have together; 0 if it isn't known
}

// optionalV1 are controllers that the machine may lack.
var optionalV1 = []string{"devices", "blkio", "cpuset", "hugetlb", "net_cls", "net_prio", "perf_event"}

// newSeparate opens the hierarchies. New containers get cgroups for the controllers in used.
func newSeparate(c Config, used []string) (*separate, error) {
	h := &separate{swap: c.LimitSwap, strictBuffers: c.StrictTCPBuffers, at: map[string]string{}, together: c.togetherPids(machinePids())}
	// Containers that started with another configuration may have cgroups in the other hierarchies, which must be removed.
	for _, name := range append(slices.Clone(used), optionalV1...) {
		if !hasController(c.Hierarchy, name) {
			continue
		}
		at, err := filepath.EvalSymlinks(filepath.Join(c.Hierarchy, name))
		if err != nil {
			return nil, err
		}
		h.at[name] = at
		if !slices.Contains(h.all, at) {
			h.all = append(h.all, at)
		}
		if slices.Contains(used, name) && !slices.Contains(h.used, at) {
			h.used = append(h.used, at)
		}
	}
	h.accounts = h.at["memory"]
	for name, at := range h.at {
		if name != "memory" && at == h.accounts {
			h.accounts = ""
		}
	}
	if !h.uses("blkio") {
		return h, nil
	}
	return h, countBlockIO(h.at["blkio"], c.Root)
}

// hasController reports whether a controller of version 1 is mounted below a folder.
func hasController(base, name string) bool {
	var fs unix.Statfs_t
	err := unix.Statfs(filepath.Join(base, name), &fs)
	return err == nil && fs.Type == unix.CGROUP_SUPER_MAGIC
}

// folder returns a container's cgroup for a controller. It's relative, and so doesn't exist, if the machine lacks the controller.
func (h *separate) folder(g group, controller string) string {
	return h.in(h.at[controller], g)
}

// in returns a container's or an account's cgroup in a hierarchy. Only that for memory has accounts, and only if no other controller
// shares it: they would change how that one divides its resource.
func (h *separate) in(at string, g group) string {
	if at == h.accounts || g.id == "" {
		return filepath.Join(at, g.nested())
	}
	return filepath.Join(at, g.path())
}

// uses reports whether new containers get a cgroup for a controller.
func (h *separate) uses(controller string) bool { return slices.Contains(h.used, h.at[controller]) }

func (h *separate) create(g group, s settings) ([]string, error) {
	paths := make([]string, 0, len(h.used))
	for _, at := range h.used {
		folder := h.in(at, g)
		if err := makeFolder(folder); err != nil {
			return nil, withCode(fmt.Errorf("make cgroup: %w", err))
		}
		paths = append(paths, folder)
	}
	if err := limitTogether(filepath.Join(h.at["pids"], g.parent()), h.together); err != nil {
		return nil, err
	}
	if err := limitMemoryTogether(filepath.Join(h.at["memory"], g.parent()), "memory.limit_in_bytes", "memory.usage_in_bytes"); err != nil {
		return nil, err
	}
	if h.uses("devices") {
		if err := allowUsual(h.folder(g, "devices")); err != nil {
			return nil, err
		}
	}
	if h.uses("cpuset") {
		if err := inheritCPUs(h.at["cpuset"], g); err != nil {
			return nil, err
		}
	}
	if err := s.checkSwap(h.folder(g, "memory"), "memory.memsw.limit_in_bytes", machineSwap()); err != nil {
		return nil, err
	}
	return paths, h.apply(g, s, true)
}

// inheritCPUs lets a container use the CPUs and the memory nodes of the hierarchy's root. A new cpuset has none, and no process can join it.
func inheritCPUs(base string, g group) error {
	for _, name := range []string{"cpuset.cpus", "cpuset.mems"} {
		folder, value := base, read(base, name)
		for part := range strings.SplitSeq(g.path(), "/") {
			if folder = filepath.Join(folder, part); read(folder, name) != "" {
				continue
			}
			if err := writeText(folder, name, value); err != nil {
				return err
			}
		}
	}
	return nil
}

func (h *separate) apply(g group, s settings, fresh bool) error {
	cpu := h.folder(g, "cpu")
	if err := write(cpu, "cpu.shares", s.shares); err != nil {
		return err
	}
	if s.quota != unlimited || !fresh {
		if err := write(cpu, "cpu.cfs_period_us", periodMicros); err != nil {
			return err
		}
		if err := write(cpu, "cpu.cfs_quota_us", s.quota); err != nil {
			return err
		}
	}
	if err := h.applyMemory(h.folder(g, "memory"), s); err != nil {
		return err
	}
	if s.pids == 0 {
		return nil
	}
	return write(h.folder(g, "pids"), "pids.max", s.pids+initThreadsV1)
}

// allow adds rules to those that create made. It never takes the usual devices away, even for a moment: mezzo-init is
// making their files.
func (h *separate) allow(g group, rules []rule) error {
	more := rules[len(usualDevices):]
	if len(more) == 0 {
		return nil
	}
	return writeEach(h.folder(g, "devices"), "devices.allow", func(error) bool { return false }, texts(more)...)
}

// allowUsual restricts a cgroup without processes to the usual devices.
func allowUsual(folder string) error {
	if err := writeText(folder, "devices.deny", "a"); err != nil {
		return err
	}
	// It's not permitted if the agent itself can't use the device.
	return writeEach(folder, "devices.allow", func(err error) bool { return errors.Is(err, unix.EPERM) }, texts(usualDevices)...)
}

// initThreadsV1 is how many threads of mezzo-init count against the process limit: only the one that joins the cgroup.
const initThreadsV1 = 1

// applyMemory sets the memory limits.
func (h *separate) applyMemory(folder string, s settings) error {
	if err := requestMemory(folder, s.request); err != nil {
		return err
	}
	const alone, withSwap = "memory.limit_in_bytes", "memory.memsw.limit_in_bytes"
	files, limits := []string{alone}, map[string]int64{alone: s.memory}
	if limit, ok := s.swapLimit(h.swap, folder, withSwap); ok {
		files, limits[withSwap] = append(files, withSwap), limit
		if now := number(folder, files[0]); now != nil && uint64(s.memory) > *now { //nolint:gosec // unlimited becomes the largest number
			slices.Reverse(files) // the second one includes memory, so it can never be the lower one
		}
	}
	for _, name := range files {
		if err := write(folder, name, limits[name]); errors.Is(err, unix.EBUSY) {
			return usesMore(s)
		} else if err != nil {
			return err
		}
	}
	return h.limitBuffers(folder, s)
}

// requestMemory sets the soft limit: when the machine runs low on memory, the kernel first takes from containers that have more. Linux 7
// accepts the value and ignores it, and version 1 has nothing else for this. What still protects others are the hard limits and OOM scores.
func requestMemory(folder string, request int64) error {
	err := write(folder, "memory.soft_limit_in_bytes", request)
	if sdk.CodeOf(err) == sdk.NotFound { // a kernel may also leave the file out
		return nil
	}
	return err
}

// limitBuffers limits the buffers of a container's network connections. In version 1, they don't count as memory. The machine has a limit
// for all of them together, and if one container used that up, the others' connections would stall.
func (h *separate) limitBuffers(folder string, s settings) error {
	const name, share, least = "memory.kmem.tcp.limit_in_bytes", 16, 16 << 20
	limit, most := s.memory, s.memory
	if h.strictBuffers {
		limit, most = max(s.request/share, least), s.request
	}
	err := write(folder, name, limit)
	if errors.Is(err, unix.EBUSY) { // its buffers exceed the new limit, so keep the old one, unless that is too high
		if count(folder, name) <= most {
			return nil
		}
		if err = write(folder, name, most); errors.Is(err, unix.EBUSY) {
			return usesMore(s)
		}
	}
	if sdk.CodeOf(err) == sdk.NotFound { // not every kernel has it
		return nil
	}
	return err
}

func (h *separate) remove(g group) error {
	var errs error
	for _, at := range h.all {
		errs = errors.Join(errs, cgroupdir.Remove(h.in(at, g)))
	}
	return errs
}

func (h *separate) removeParents(g group) {
	for _, at := range h.all {
		if !cgroupdir.RemoveEmpty(at, g.parent()) {
			return // other containers have cgroups in all of them
		}
	}
}

func (h *separate) list(parent string) ([]string, error) {
	var out []string
	for _, at := range h.all {
		names, err := cgroupdir.Children(filepath.Join(at, parent))
		if err != nil {
			return nil, err
		}
		out = append(out, names...)
	}
	slices.Sort(out)
	return slices.Compact(out), nil
}

func (h *separate) paths(g group) []string {
	var out []string
	for _, at := range h.all {
		out = append(out, h.in(at, g))
	}
	return out
}

func (h *separate) usage(g group) (isolator.Usage, bool) {
	cpu, cpuacct := h.folder(g, "cpu"), h.folder(g, "cpuacct")
	memory := h.folder(g, "memory")
	if _, err := os.Stat(memory); err != nil {
		return isolator.Usage{}, false
	}
	const nanos = 1e9
	throttling, stat := table(cpu, "cpu.stat"), table(memory, "memory.stat")
	u := isolator.Usage{
		CPUsUserTimeSecs:      seconds(number(cpuacct, "cpuacct.usage_user"), nanos),
		CPUsSystemTimeSecs:    seconds(number(cpuacct, "cpuacct.usage_sys"), nanos),
		CPUsNrPeriods:         small(entry(throttling, "nr_periods")),
		CPUsNrThrottled:       small(entry(throttling, "nr_throttled")),
		CPUsThrottledTimeSecs: seconds(entry(throttling, "throttled_time"), nanos),
		CPUsSoftLimit:         seconds(number(cpu, "cpu.shares"), sharesPerCPU),
		CPUsLimit:             quotaOf(read(cpu, "cpu.cfs_quota_us")),
		MemTotalBytes:         number(memory, "memory.usage_in_bytes"),
		MemTotalMemswBytes:    number(memory, "memory.memsw.usage_in_bytes"),
		MemKmemUsageBytes:     number(memory, "memory.kmem.usage_in_bytes"),
		MemKmemTCPUsageBytes:  number(memory, "memory.kmem.tcp.usage_in_bytes"),
		MemSoftLimitBytes:     bounded(number(memory, "memory.soft_limit_in_bytes")),
		MemLimitBytes:         bounded(number(memory, "memory.limit_in_bytes")),
		MemCacheBytes:         entry(stat, "total_cache"),
		MemFileBytes:          entry(stat, "total_cache"),
		MemRSSBytes:           entry(stat, "total_rss"),
		MemAnonBytes:          entry(stat, "total_rss"),
		MemMappedFileBytes:    entry(stat, "total_mapped_file"),
		MemSwapBytes:          entry(stat, "total_swap"),
		MemUnevictableBytes:   entry(stat, "total_unevictable"),
	}
	if h.uses("blkio") {
		u.BlockIO = blockIOv1(h.folder(g, "blkio"))
	}
	countMembers(&u, memory, h.folder(g, "pids"))
	return u, true
}

// bounded returns nil for "no limit", which version 1 writes as a very large number.
func bounded(n *uint64) *uint64 {
	const none = 1 << 62
	if n != nil && *n >= none {
		return nil
	}
	return n
}

func (h *separate) outOfMemory(g group) memoryReport {
	folder := h.folder(g, "memory")
	r := memoryReport{kills: table(folder, "memory.oom_control")["oom_kill"]}
	if r.kills > 0 { // the rest is more expensive to read
		r.stat = read(folder, "memory.stat")
		r.used = number(folder, "memory.max_usage_in_bytes")
		r.limit = bounded(number(folder, "memory.limit_in_bytes"))
	}
	return r
}

// watch returns a channel that gets a value each time the container may have run out of memory, until stop is called.
func (h *separate) watch(g group) (<-chan struct{}, func(), error) {
	fd, err := listen(h.folder(g, "memory"), "memory.oom_control", "")
	if err != nil {
		return nil, nil, err
	}
	event := os.NewFile(uintptr(fd), "eventfd")
	signals := make(chan struct{}, 1)
	go func() {
		defer close(signals)
		var b [8]byte
		for {
			if _, err := event.Read(b[:]); err != nil {
				return
			}
			select {
			case signals <- struct{}{}:
			default:
			}
		}
	}()
	return signals, func() { _ = event.Close() }, nil
}

// listen returns an eventfd that counts the events of a cgroup's file. The argument says which ones, if there are several kinds.
func listen(folder, name, argument string) (int, error) {
	control, err := os.Open(filepath.Join(folder, name))
	if err != nil {
		return 0, err
	}
	defer control.Close() //nolint:errcheck // the kernel has its own reference
	fd, err := unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	if err != nil {
		return 0, err
	}
	line := strings.TrimSpace(fmt.Sprintf("%d %d %s", fd, control.Fd(), argument))
	if err := writeText(folder, "cgroup.event_control", line); err != nil {
		return 0, errors.Join(err, unix.Close(fd))
	}
	return fd, nil
}

func (h *separate) counted() string {
	if !h.uses("perf_event") {
		return ""
	}
	return h.at["perf_event"]
}

func (h *separate) pressure(g group) (*pressure, error) { return newPressure(h.folder(g, "memory")) }

// quotaOf converts a quota to a number of CPUs. It returns nil if there is no quota.
func quotaOf(micros string) *float64 {
	n, err := strconv.ParseInt(strings.TrimSpace(micros), 10, 64)
	if err != nil || n < 0 {
		return nil
	}
	return new(float64(n) / periodMicros)
}

func (h *separate) pids(path string) string { return filepath.Join(h.at["pids"], path) }

func (h *separate) memory(g group) string { return h.folder(g, "memory") }

func (h *separate) place(g group) string { return g.path() }

func (h *separate) weigh(group, int64, int64) error { return nil }

func (h *separate) squeeze(account group, most int64) {
	_ = write(h.memory(account), "memory.limit_in_bytes", most) // the kernel refuses if it can't reclaim enough
}
