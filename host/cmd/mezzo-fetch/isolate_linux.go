package main

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/containerizer/private"
	"github.com/mezzo-cluster/mezzo/host/fetcher"
)

// isolate hides other processes and sandboxes. When the machine runs out of memory, this process is to end first.
func isolate(job *fetcher.Job) error {
	if err := os.WriteFile("/proc/self/oom_score_adj", []byte("1000"), 0); err != nil {
		return err
	}
	if !job.Private {
		return nil
	}
	return private.SetUp(job.Sandboxes, job.Sandbox, private.Memory{})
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
