package main

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher"
	"github.com/mezzo-cluster/mezzo/internal/sys/private"
)

// isolate hides other processes and sandboxes, and makes this process the first to be killed when the machine runs out of memory. If it
// shares the agent's CPU time, it also lowers its own priority.
func isolate(job *fetcher.Job) error {
	if err := os.WriteFile("/proc/self/oom_score_adj", []byte("1000"), 0); err != nil {
		return err
	}
	if !job.Private {
		return nil
	}
	if err := private.SetUp(job.Sandboxes, job.Sandbox, private.Memory{}); err != nil {
		return err
	}
	if err := private.HideLocks(); err != nil || job.Charged {
		return err
	}
	// Do this last, because mounting takes a lock that all launches need. Use the process group, or Linux would change only one thread.
	const nice = 5 // a third of the usual share; with much less, a busy machine would starve downloads
	if err := unix.Setpriority(unix.PRIO_PGRP, 0, nice); err != nil {
		return fmt.Errorf("lower the CPU priority: %w", err)
	}
	return nil
}

// limitMemory limits the memory of this process. The site's programs may need more, and raise the limit for themselves.
func limitMemory(most uint64, programs bool) error {
	limit := unix.Rlimit{Max: most}
	if programs {
		if err := unix.Getrlimit(unix.RLIMIT_DATA, &limit); err != nil {
			return fmt.Errorf("read the limit on memory: %w", err)
		}
	}
	limit.Cur = min(most, limit.Max)
	if err := unix.Setrlimit(unix.RLIMIT_DATA, &limit); err != nil {
		return fmt.Errorf("limit memory: %w", err)
	}
	return nil
}
