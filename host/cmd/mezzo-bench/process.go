package main

import (
	"errors"
	"io/fs"
	"slices"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
)

// descendants returns a process and all processes below it.
func descendants(pid int) ([]int, error) {
	processes, err := procfs.AllProcs()
	if err != nil {
		return nil, err
	}
	children := map[int][]int{}
	for _, p := range processes {
		if stat, err := p.Stat(); err == nil { // otherwise it has ended
			children[stat.PPID] = append(children[stat.PPID], p.PID)
		}
	}
	all := []int{pid}
	for i := 0; i < len(all); i++ {
		all = append(all, children[all[i]]...)
	}
	return all, nil
}

// isSleep tells whether a process runs a benchmark's sleep.
func isSleep(pid int) bool {
	process, err := procfs.NewProc(pid)
	if err != nil {
		return false
	}
	line, err := process.CmdLine()
	return err == nil && slices.Equal(line, []string{"sleep", "100000"})
}

// cpuTime returns how much CPU time processes have used, with those below them and those that have ended, in seconds.
func cpuTime(pids ...int) (float64, error) {
	const ticksPerSecond = 100 // the same on every machine
	var ticks float64
	for _, pid := range pids {
		all, err := descendants(pid)
		if err != nil {
			return 0, err
		}
		for _, p := range all {
			process, err := procfs.NewProc(p)
			if err != nil {
				continue // it has ended
			}
			if stat, err := process.Stat(); err == nil {
				ticks += float64(stat.UTime) + float64(stat.STime) + float64(stat.CUTime) + float64(stat.CSTime)
			}
		}
	}
	return ticks / ticksPerSecond, nil
}

// cpuOfOthers returns how much CPU time all other processes in the PID namespace have used, in seconds.
func cpuOfOthers() (float64, error) {
	var self syscall.Rusage
	all, err := cpuTime(1)
	err = errors.Join(err, syscall.Getrusage(syscall.RUSAGE_SELF, &self))
	return all - time.Duration(self.Utime.Nano()+self.Stime.Nano()).Seconds(), err
}

// memory is a process's resident set and its share of what it shares, in MiB.
type memory struct{ rss, pss float64 }

func memoryOf(pid int) (memory, error) {
	process, err := procfs.NewProc(pid)
	if err != nil {
		return memory{}, err
	}
	m, err := process.ProcSMapsRollup()
	const mib = 1 << 20
	return memory{rss: float64(m.Rss) / mib, pss: float64(m.Pss) / mib}, err
}

// memoryBelow sums over a process and those below it that keep wants.
func memoryBelow(pid int, keep func(pid int) bool) (memory, error) {
	all, err := descendants(pid)
	if err != nil {
		return memory{}, err
	}
	var sum memory
	for _, p := range all {
		if !keep(p) {
			continue
		}
		m, err := memoryOf(p)
		if p != pid && (errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ESRCH)) {
			continue // it has ended
		}
		if err != nil {
			return memory{}, err
		}
		sum.rss, sum.pss = sum.rss+m.rss, sum.pss+m.pss
	}
	return sum, nil
}
