package main

import (
	"golang.org/x/sys/windows"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher"
	"github.com/mezzo-cluster/mezzo/internal/sys/winjob"
)

// confine puts this process into a job object that limits its memory. Nobody else has the job, so the site's programs end with this process.
func confine(job *fetcher.Job) error {
	own, err := winjob.New("")
	if err == nil && len(job.Config.Programs) == 0 { // those may need more
		err = own.LimitMemory(job.Config.Memory.Backstop())
	}
	if err != nil {
		return err
	}
	return windows.AssignProcessToJobObject(windows.Handle(own), windows.CurrentProcess())
}

// become has nothing to do: tasks run as the agent's user.
func become(*fetcher.Owner) error { return nil }
