package launcher

import (
	"fmt"
	"os"

	"github.com/prometheus/procfs"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
	"github.com/mezzo-cluster/mezzo/internal/sys/proc"
)

// ticksPerSecond is the unit of the times in /proc, the same on every machine.
const ticksPerSecond = 100

// processUsage sums up what each root process and all its descendants use. Pages that several processes share count for
// each of them. Processes that have ended are missing from the result.
func processUsage(roots []int) (map[int]containerizer.Usage, error) {
	children, err := proc.Tree()
	if err != nil {
		return nil, err
	}
	out := make(map[int]containerizer.Usage, len(roots))
	for _, root := range roots {
		if u := treeUsage(root, children); *u.Processes > 0 {
			out[root] = u
		}
	}
	return out, nil
}

// treeUsage reads the figures of one container only, because another container's process could keep it waiting.
func treeUsage(root int, children map[int][]int) containerizer.Usage {
	var processes, threads uint32
	var user, system float64
	var memory uint64
	for queue := []int{root}; len(queue) > 0; queue = append(queue[1:], children[queue[0]]...) {
		s, err := statOf(queue[0])
		if err != nil {
			continue // it has ended
		}
		if s.RSS == 0 && s.NumThreads > 1 {
			s.RSS = residentPages(kernel.ProcFolder(s.PID))
		}
		processes++
		// The times of ended children that were waited for are in CUTime and CSTime.
		user += (float64(s.UTime) + float64(s.CUTime)) / ticksPerSecond
		system += (float64(s.STime) + float64(s.CSTime)) / ticksPerSecond
		threads += uint32(s.NumThreads)      //nolint:gosec // never negative
		memory += uint64(s.ResidentMemory()) //nolint:gosec // never negative
	}
	return containerizer.Usage{
		Processes: &processes, Threads: &threads, CPUsUserTimeSecs: &user, CPUsSystemTimeSecs: &system, MemRSSBytes: &memory,
	}
}

// residentPages takes a thread's folder in /proc, and returns how many pages of memory its process uses.
func residentPages(thread string) (resident int) {
	text, _ := os.ReadFile(thread + "/statm") // it may have ended
	_, _ = fmt.Sscan(string(text), new(int), &resident)
	return resident
}

func statOf(pid int) (procfs.ProcStat, error) {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return procfs.ProcStat{}, err
	}
	return p.Stat()
}
