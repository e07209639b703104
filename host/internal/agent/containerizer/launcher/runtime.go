package launcher

import (
	"context"
	"fmt"
	"syscall"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// runtime starts and watches containers: initRuntime runs each under its own mezzo-init, pluginRuntime leaves it to a
// plugin. The runtime that made a container keeps it to the end.
type runtime interface {
	// create starts the container's first process, which waits before it runs the command, and calls c.adopt.
	create(ctx context.Context, c *container, plan *merged) (held, error)
	// find sets c.process if a process that an earlier agent started may still run.
	find(c *container) error
	// settled reports whether an earlier agent released the container's command. It waits until that's certain, or until ctx ends.
	settled(ctx context.Context, c *container) (released bool)
	// exit returns how a container ended, and records it if the next agent couldn't find out. No process is left.
	exit(c *container) containerizer.Exited
	// forget removes the record of the end.
	forget(c *container) error
}

// process is a container's first process.
type process interface {
	// number returns the process id as the agent sees it, or 0 if the process isn't on this machine.
	number() int
	// signal sends a signal without waiting. It's no error if the process has ended.
	signal(s syscall.Signal) error
	// wait returns when all processes of the container have ended, or with an error when ctx ends.
	wait(ctx context.Context) error
	// close frees what the agent holds of the process. It doesn't end the process.
	close()
}

// confined is a process whose container is limited and measured without an isolator, as job objects are.
type confined interface {
	limit(r resource.Resources, limits map[string]resource.Limit) error
	usage() (containerizer.Usage, error)
}

// ifConfined calls f if the container has such a process.
func (c *container) ifConfined(f func(confined) error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p, ok := c.process.(confined); ok {
		return f(p)
	}
	return nil
}

// held is a container whose first process waits before it runs the command.
type held interface {
	// ready returns when everything is set up for the command, or why it couldn't be.
	ready(ctx context.Context) error
	// release lets the command run. After an error it hasn't run and never will.
	release(ctx context.Context) error
	// abandon ends the processes that the isolators' clean-up doesn't. It's called after close.
	abandon() error
	// close ends the conversation with the first process.
	close()
}

// runtimeOf returns the runtime of the containers that the named isolator starts, or mezzo-init's for an empty name.
func (l *Launcher) runtimeOf(name string) (runtime, error) {
	if name == "" {
		return l.own, nil
	}
	for _, i := range l.isolators {
		if i.Name == name && i.Launcher != nil {
			return &pluginRuntime{launcher: l, isolator: i}, nil
		}
	}
	return nil, fmt.Errorf("isolator %q starts this container, and is not configured", name)
}

// initRuntime runs containers on this machine, each under its own mezzo-init.
type initRuntime struct{ *Launcher }
