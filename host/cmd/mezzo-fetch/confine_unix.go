//go:build unix

package main

import (
	"errors"
	"syscall"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher"
)

// confine gives up what fetching doesn't need. It needs root, so call it before become.
func confine(job *fetcher.Job) error {
	if err := isolate(job); err != nil {
		return err
	}
	return limitMemory(job.Config.Memory.Backstop(), len(job.Config.Programs) > 0)
}

// become switches to the task's user, if there is one.
func become(owner *fetcher.Owner) error {
	if owner == nil {
		return nil
	}
	groups := make([]int, len(owner.Groups))
	for i, g := range owner.Groups {
		groups[i] = int(g)
	}
	return errors.Join(syscall.Setgroups(groups), syscall.Setgid(int(owner.GID)), syscall.Setuid(int(owner.UID)))
}
