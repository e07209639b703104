package main

import "github.com/prometheus/procfs"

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
