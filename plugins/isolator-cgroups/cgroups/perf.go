//go:build linux

package cgroups

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// perfEvent is an event that the kernel can count, by its name in perf(1).
type perfEvent struct {
	name   string
	kind   uint32
	config uint64
}

// perfNames are the events that Mesos's API has a field for, except those of caches.
var perfNames = map[string]perfEvent{
	"cycles": {kind: unix.PERF_TYPE_HARDWARE, config: unix.PERF_COUNT_HW_CPU_CYCLES}, "instructions": {kind: unix.PERF_TYPE_HARDWARE, config: unix.PERF_COUNT_HW_INSTRUCTIONS},
	"cache-references": {kind: unix.PERF_TYPE_HARDWARE, config: unix.PERF_COUNT_HW_CACHE_REFERENCES}, "cache-misses": {kind: unix.PERF_TYPE_HARDWARE, config: unix.PERF_COUNT_HW_CACHE_MISSES},
	"branches": {kind: unix.PERF_TYPE_HARDWARE, config: unix.PERF_COUNT_HW_BRANCH_INSTRUCTIONS}, "branch-misses": {kind: unix.PERF_TYPE_HARDWARE, config: unix.PERF_COUNT_HW_BRANCH_MISSES},
	"bus-cycles": {kind: unix.PERF_TYPE_HARDWARE, config: unix.PERF_COUNT_HW_BUS_CYCLES}, "ref-cycles": {kind: unix.PERF_TYPE_HARDWARE, config: unix.PERF_COUNT_HW_REF_CPU_CYCLES},
	"stalled-cycles-frontend": {kind: unix.PERF_TYPE_HARDWARE, config: unix.PERF_COUNT_HW_STALLED_CYCLES_FRONTEND},
	"stalled-cycles-backend":  {kind: unix.PERF_TYPE_HARDWARE, config: unix.PERF_COUNT_HW_STALLED_CYCLES_BACKEND},

	"cpu-clock": {kind: unix.PERF_TYPE_SOFTWARE, config: unix.PERF_COUNT_SW_CPU_CLOCK}, "task-clock": {kind: unix.PERF_TYPE_SOFTWARE, config: unix.PERF_COUNT_SW_TASK_CLOCK},
	"page-faults": {kind: unix.PERF_TYPE_SOFTWARE, config: unix.PERF_COUNT_SW_PAGE_FAULTS}, "minor-faults": {kind: unix.PERF_TYPE_SOFTWARE, config: unix.PERF_COUNT_SW_PAGE_FAULTS_MIN},
	"major-faults": {kind: unix.PERF_TYPE_SOFTWARE, config: unix.PERF_COUNT_SW_PAGE_FAULTS_MAJ}, "context-switches": {kind: unix.PERF_TYPE_SOFTWARE, config: unix.PERF_COUNT_SW_CONTEXT_SWITCHES},
	"cpu-migrations": {kind: unix.PERF_TYPE_SOFTWARE, config: unix.PERF_COUNT_SW_CPU_MIGRATIONS}, "alignment-faults": {kind: unix.PERF_TYPE_SOFTWARE, config: unix.PERF_COUNT_SW_ALIGNMENT_FAULTS},
	"emulation-faults": {kind: unix.PERF_TYPE_SOFTWARE, config: unix.PERF_COUNT_SW_EMULATION_FAULTS},
}

// eventOf returns the event with a name, such as LLC-load-misses.
func eventOf(name string) (perfEvent, bool) {
	if e, ok := perfNames[name]; ok {
		e.name = name
		return e, true
	}
	caches := []string{"L1-dcache", "L1-icache", "LLC", "dTLB", "iTLB", "branch", "node"} // in the kernel's order
	operations := []string{"load", "store", "prefetch"}
	for c, cache := range caches {
		for o, operation := range operations {
			plural := operation + "s"
			if operation == "prefetch" {
				plural = "prefetches"
			}
			for result, suffix := range []string{plural, operation + "-misses"} {
				if name == cache+"-"+suffix {
					return perfEvent{name, unix.PERF_TYPE_HW_CACHE, uint64(c | o<<8 | result<<16)}, true //nolint:gosec // small numbers
				}
			}
		}
	}
	return perfEvent{}, false
}

// sampler counts events for all containers, for some time in every interval.
type sampler struct {
	events             []perfEvent
	interval, duration time.Duration
	base               string // of the hierarchy with the containers' cgroups
	cpus               int
}

// newSampler returns nil if the operator asks for no events.
func newSampler(c Config, base string) (*sampler, error) {
	if len(c.PerfEvents) == 0 {
		return nil, nil //nolint:nilnil // nothing to do
	}
	if base == "" {
		return nil, sdk.ConfigError(errors.New("this needs the controller perf_event: add it to controllers"), "perf_events")
	}
	if c.PerfDuration >= c.PerfInterval {
		return nil, sdk.ConfigError(fmt.Errorf("%v is not less than perf_interval", c.PerfDuration), "perf_duration")
	}
	s := &sampler{interval: c.PerfInterval, duration: c.PerfDuration, base: base}
	for _, name := range c.PerfEvents {
		e, ok := eventOf(name)
		if !ok {
			return nil, sdk.ConfigError(fmt.Errorf("%q is not an event that Mezzo knows", name), "perf_events")
		}
		fd, err := unix.PerfEventOpen(e.attributes(), 0, -1, -1, unix.PERF_FLAG_FD_CLOEXEC)
		if err != nil {
			return nil, sdk.ConfigError(fmt.Errorf("this machine can't count %s: %w", name, err), "perf_events")
		}
		_ = unix.Close(fd)
		s.events = append(s.events, e)
	}
	cpus, err := filepath.Glob("/sys/devices/system/cpu/cpu[0-9]*")
	s.cpus = max(len(cpus), runtime.NumCPU())
	return s, err
}

func (e perfEvent) attributes() *unix.PerfEventAttr {
	a := &unix.PerfEventAttr{
		Type: e.kind, Config: e.config,
		Read_format: unix.PERF_FORMAT_TOTAL_TIME_ENABLED | unix.PERF_FORMAT_TOTAL_TIME_RUNNING,
	}
	a.Size = unix.PERF_ATTR_SIZE_VER5
	return a
}

// mostCounters is how many counters run at the same time. Each takes a file descriptor, and one is needed for each event, CPU and container.
const mostCounters = 4096

// sample samples the containers that are being watched, until the plugin ends.
func (i *Isolator) sample(s *sampler) {
	atOnce := max(1, mostCounters/(s.cpus*len(s.events)))
	for ; ; time.Sleep(s.interval - s.duration) {
		all := i.watched()
		for len(all) > 0 {
			n := min(atOnce, len(all))
			i.sampleSome(s, all[:n])
			all = all[n:]
		}
	}
}

// watched returns the groups of running containers.
func (i *Isolator) watched() []string {
	i.mu.Lock()
	defer i.mu.Unlock()
	var out []string
	for name, v := range i.records {
		if v.until.IsZero() {
			out = append(out, name)
		}
	}
	return out
}

func (i *Isolator) sampleSome(s *sampler, groups []string) {
	began := time.Now()
	counters := map[string][][]int{}
	for _, name := range groups {
		i.mu.Lock()
		v := i.records[name]
		i.mu.Unlock()
		if v == nil {
			continue
		}
		fds, err := s.open(v.place)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			i.log.Warn("can't count a container's performance events", "container", filepath.Base(name), "error", err)
		}
		counters[name] = fds
	}
	time.Sleep(s.duration)
	for name, fds := range counters {
		sample := &isolator.PerfSample{Timestamp: began, DurationSecs: time.Since(began).Seconds()}
		for n, e := range s.events {
			if n < len(fds) {
				sample.Counts = append(sample.Counts, isolator.PerfCount{Event: e.name, Value: e.total(fds[n])})
			}
		}
		i.mu.Lock()
		if v := i.records[name]; v != nil && len(fds) > 0 {
			v.perf = sample
		}
		i.mu.Unlock()
	}
}

// open starts the counters of a container, by event and CPU.
func (s *sampler) open(group string) ([][]int, error) {
	cgroup, err := os.Open(filepath.Join(s.base, group))
	if err != nil {
		return nil, err
	}
	defer cgroup.Close()
	out := make([][]int, len(s.events))
	for n, e := range s.events {
		for cpu := range s.cpus {
			fd, err := unix.PerfEventOpen(e.attributes(), int(cgroup.Fd()), cpu, -1, unix.PERF_FLAG_PID_CGROUP|unix.PERF_FLAG_FD_CLOEXEC)
			if errors.Is(err, unix.ENODEV) { // the CPU is off
				continue
			}
			if err != nil {
				for _, fds := range out {
					closeAll(fds)
				}
				return nil, fmt.Errorf("count %s: %w", e.name, err)
			}
			out[n] = append(out[n], fd)
		}
	}
	return out, nil
}

func closeAll(fds []int) {
	for _, fd := range fds {
		_ = unix.Close(fd)
	}
}

// total adds up the counters of all CPUs and closes them. If the CPU has fewer counters than there are events, they take turns, and the
// result is an estimate. Clocks are in milliseconds, as in perf(1).
func (e perfEvent) total(fds []int) float64 {
	defer closeAll(fds)
	var sum float64
	for _, fd := range fds {
		var b [24]byte // the value, and the times for which the counter was enabled and running
		if n, err := unix.Read(fd, b[:]); err != nil || n < len(b) {
			continue
		}
		value, enabled, running := binary.NativeEndian.Uint64(b[:]), binary.NativeEndian.Uint64(b[8:]), binary.NativeEndian.Uint64(b[16:])
		if running > 0 {
			sum += float64(value) * float64(enabled) / float64(running)
		}
	}
	if strings.HasSuffix(e.name, "-clock") {
		sum /= 1e6
	}
	return sum
}
