package main

import "github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher"

// confine has nothing to do: the agent has put this process into a job object that limits its memory.
func confine(*fetcher.Job) error { return nil }

// become has nothing to do either: tasks run as the agent's user.
func become(*fetcher.Owner) error { return nil }
