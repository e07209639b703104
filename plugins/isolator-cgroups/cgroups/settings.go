//go:build linux

package cgroups

import (
	"cmp"
	"fmt"
	"math"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// These values come from Mesos. One CPU is 1024 shares in version 1 and a weight of 100 in version 2.
const (
	sharesPerCPU          = 1024
	sharesPerRevocableCPU = 10
	minShares             = 2
	maxShares             = 262144
	weightPerCPU          = 100
	weightPerRevocableCPU = 1
	minWeight             = 1
	maxWeight             = 10000
	periodMicros          = 100_000
	minQuotaMicros        = 1_000
	maxQuotaMicros        = 1 << 43 // the kernel rejects more than twice as much
	minMemory             = 32 << 20
)

// unlimited means no limit.
const unlimited = int64(-1)

// settings are the values for a container's cgroups.
type settings struct {
	shares  int64 // version 1
	weight  int64 // version 2
	quota   int64 // microseconds in each period of periodMicros, or unlimited
	request int64 // memory reserved for the container, in bytes
	memory  int64 // memory limit in bytes, or unlimited
	pids    int64 // 0 doesn't change the limit

	withSwap int64 // what the task wants to stay within, in bytes of memory and swap together; 0 if it hasn't said
}

// swapLabel is the task's label with withSwap. The Docker parameter memory-swap sets it.
const swapLabel = "memory_swap"

// pidsLabel is the task's label with the most processes and threads that it wants to have. The Docker parameter pids-limit sets it.
const pidsLabel = "pids_limit"

// numberLabel returns 0 unless the label is a positive number.
func numberLabel(labels map[string]string, name string) int64 {
	n, _ := strconv.ParseInt(labels[name], 10, 64)
	return max(n, 0)
}

// lowerPids applies a task's own limit on processes, unless that is 0. It never raises the agent's limit.
func (s *settings) lowerPids(wanted int64) {
	const mostPids = 1 << 21 // the kernel refuses limits near twice that
	if wanted > 0 {
		s.pids = min(wanted, cmp.Or(s.pids, mostPids))
	}
}

// swapLimit returns the limit on memory and swap together, if there is one to write into a cgroup's file. The setting limit_swap always
// wins, unless the machine neither has nor counts swap. Otherwise, if the kernel doesn't count swap, there is nothing to write; see checkSwap.
func (s settings) swapLimit(limitSwap bool, folder, file string) (int64, bool) {
	switch {
	case limitSwap && (read(folder, file) != "" || machineSwap() > 0):
		return s.memory, true
	case s.withSwap == 0 || read(folder, file) == "":
		return 0, false
	case s.memory == unlimited:
		return unlimited, true
	}
	return max(s.memory, s.withSwap), true
}

// checkSwap returns an error if a new container could exceed its own limit on swap, because its cgroup lacks the file for it. swap is how
// much the machine has.
func (s settings) checkSwap(folder, file string, swap uint64) error {
	if s.withSwap == 0 || swap == 0 || read(folder, file) != "" {
		return nil
	}
	return sdk.Errorf(sdk.FailedPrecondition, "set %s for the task's memory-swap: the machine has swap, but its kernel doesn't count it; "+
		"boot with swapaccount=1, or turn swap off", file)
}

// machineSwap returns how many bytes of swap the machine has.
func machineSwap() uint64 {
	var info unix.Sysinfo_t
	_ = unix.Sysinfo(&info)                           // it only fails for a bad address
	return uint64(info.Totalswap) * uint64(info.Unit) //nolint:unconvert // the types depend on the architecture
}

// machinePids returns how many process IDs and how many threads the machine can have, or zeros if the kernel doesn't say.
func machinePids() (ids, threads int64) {
	const folder = "/proc/sys/kernel"
	pidMax, threadsMax := number(folder, "pid_max"), number(folder, "threads-max")
	if pidMax == nil || threadsMax == nil {
		return 0, 0
	}
	return int64(*pidMax), int64(*threadsMax) //nolint:gosec // both are 32-bit numbers
}

// leastPids and leastStrictPids are the lowest defaults for a container's processes and threads.
const (
	leastPids       = 4096
	leastStrictPids = 128
)

// defaultPids returns how many of the machine's usable processes and threads one container may have: the same share as of its memory.
// It returns 0 if the kernel doesn't say how many the machine can have.
func (c Config) defaultPids(request, machine, usable int64) int64 {
	if usable == 0 || machine <= 0 {
		return 0
	}
	least := int64(leastPids)
	if c.StrictPids {
		least = leastStrictPids
	}
	return max(shareOf(usable, request, machine), least)
}

// shareOf returns the same fraction of all as request is of the machine's memory.
func shareOf(all, request, machine int64) int64 {
	return int64(min(float64(request)/float64(machine), 1) * float64(all))
}

// usablePids leaves a quarter of the machine's processes and threads for everything else: otherwise a few containers could keep the agent
// and the machine's users from starting anything.
func usablePids(ids, threads int64) int64 { return min(ids, threads) / 4 * 3 }

// togetherPids returns how many processes and threads all containers can have together. Cgroups don't count IDs, and a process can keep
// three in use: its own, and those of its group and its session, whose leaders may have ended. Only strict_pids allows for that.
func (c Config) togetherPids(ids, threads int64) int64 {
	if c.StrictPids {
		ids /= 3
	}
	return usablePids(ids, threads)
}

// limitTogether limits the processes and threads of all containers together, in the cgroup above theirs.
func limitTogether(parent string, most int64) error {
	if now := number(parent, "pids.max"); most == 0 || now != nil && *now == uint64(most) { //nolint:gosec // never negative
		return nil
	}
	return write(parent, "pids.max", most)
}

// memoryTogether returns how much of the machine's memory all containers can have together. The rest is left for everything else.
func memoryTogether(machine int64) int64 { return machine - min(machine/8, 1<<30) }

// limitMemoryTogether limits the memory of all containers together, in the cgroup above theirs. A container can keep more than its own limit:
// if a task sends a file in memory to another container and ends, the file stays, and counts only there. Otherwise, the kernel would end
// the agent and the machine's own programs to make room. limit and usage are the names of the cgroup's files.
func limitMemoryTogether(parent, limit, usage string) error {
	machine, err := machineMemory()
	if err != nil {
		return err
	}
	most := uint64(memoryTogether(machine)) //nolint:gosec // never negative
	if now := number(parent, limit); now != nil && *now <= most {
		return nil
	}
	if used := number(parent, usage); used != nil && *used > most { // the containers of an earlier release go on
		return nil
	}
	return write(parent, limit, int64(most)) //nolint:gosec // at most the machine's memory
}

// machineMemory returns the machine's memory in bytes.
func machineMemory() (int64, error) {
	var info unix.Sysinfo_t
	if err := unix.Sysinfo(&info); err != nil {
		return 0, fmt.Errorf("read the machine's memory: %w", err)
	}
	return int64(info.Totalram) * int64(info.Unit), nil //nolint:gosec,unconvert // can't overflow; the types depend on the architecture
}

// settingsOf computes the settings for resources and limits.
func (c Config) settingsOf(r resource.Resources, limits map[string]resource.Limit) settings {
	cpus := r.Amount("cpus")
	sharesPer, weightPer := int64(sharesPerCPU), int64(weightPerCPU)
	if c.RevocableCPULowPriority && r.Revocable().Amount("cpus") > 0 {
		sharesPer, weightPer = sharesPerRevocableCPU, weightPerRevocableCPU
	}
	s := settings{
		shares:  min(max(scale(cpus, sharesPer), minShares), maxShares),
		weight:  min(max(scale(cpus, weightPer), minWeight), maxWeight),
		quota:   unlimited,
		request: max(memoryOf(r), minMemory),
		pids:    int64(c.PidsLimit),
	}
	limit, ok := limits["cpus"]
	if !ok && c.EnableCFS {
		limit, ok = resource.Finite(cpus), true
	}
	if value, finite := limit.Value(); ok && finite {
		if s.quota = max(scale(value, periodMicros), minQuotaMicros); s.quota > maxQuotaMicros {
			s.quota = unlimited
		}
	}
	s.memory = s.request
	if limit, ok := limits["mem"]; ok {
		s.memory = unlimited
		if value, finite := limit.Value(); finite {
			s.memory = max(scale(value, 1<<20), s.request)
		}
	}
	return s
}

// memoryOf returns how much memory is requested, in bytes.
func memoryOf(r resource.Resources) int64 { return scale(r.Amount("mem"), 1<<20) }

// scale multiplies a quantity by per. If the result doesn't fit, it returns the largest int64.
func scale(s resource.Scalar, per int64) int64 {
	const unit = 1000 // a Scalar counts thousandths
	n := int64(s)
	if n <= 0 {
		return 0
	}
	if n > math.MaxInt64/per {
		if n/unit > math.MaxInt64/per {
			return math.MaxInt64
		}
		return n / unit * per
	}
	return n * per / unit
}

// oomScoreAdj returns a value for the file oom_score_adj, for a container that has requested some memory. When the machine runs
// out of memory, the kernel prefers to kill containers that use more than their request. A container that can't do that gets
// 0. One that has requested less than minMemory can: otherwise, the kernel might kill others for what many small ones use.
// Revocable memory doesn't count as requested, so borrowers are killed first.
func (s settings) oomScoreAdj(requested, machine int64) int {
	const most = 1000
	if s.memory == requested || machine <= 0 {
		return 0
	}
	return most - int(min(float64(requested)/float64(machine), 1)*most)
}
