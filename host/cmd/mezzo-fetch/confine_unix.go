//go:build unix

package main

import (
	"errors"
	"syscall"

	"github.com/mezzo-cluster/mezzo/host/fetcher"
)

// confine gives up what fetching doesn't need. The order matters: only root may do the first steps.
func confine(job *fetcher.Job) error {
	if err := isolate(job); err != nil {
		return err
	}
	if err := limitMemory(job.Config.Memory.Backstop(), len(job.Config.Programs) > 0); err != nil {
		return err
	}
	if job.Owner == nil {
		return nil
	}
	groups := make([]int, len(job.Owner.Groups))
	for i, g := range job.Owner.Groups {
		groups[i] = int(g)
	}
	return errors.Join(syscall.Setgroups(groups), syscall.Setgid(int(job.Owner.GID)), syscall.Setuid(int(job.Owner.UID)))
}
