//go:build linux

package gpu

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/container/gpupart"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

const (
	// holderTimeout is how long a task that uses part of a GPU waits for the GPU's holder task, which may itself be waiting for a GPU.
	holderTimeout = awaitTimeout + 5*time.Second
	// partsTimeout is how long a holder's cleanup waits for the tasks that share its GPU. After that, the GPU counts as abandoned.
	partsTimeout = 5 * time.Second
)

func (g GPU) isMIG() bool { return strings.HasPrefix(g.UUID, "MIG-") }

// nameOf returns the full name of a task that holds a shared GPU. The principal, framework and role come from the container's spec.
func nameOf(task string, s isolator.Spec) holderName {
	name := holderName{Principal: s.Principal, Framework: s.Framework, Task: task}
	for r := range s.Resources.All() {
		name.Role = r.Role // all of a container's resources are allocated to one role
	}
	return name
}

// acquire returns a container's GPUs, and a handle that says how the container shares them.
func (i *Isolator) acquire(ctx context.Context, s isolator.Spec) (gpus []GPU, h handle, err error) {
	if s.Labels[gpupart.SharedLabel] == "true" {
		return i.acquireToShare(ctx, s)
	}
	_, namesHolder := s.Labels[gpupart.HolderLabel]
	if _, parent := i.ledger.sharing(s.Container.Parent); namesHolder && parent == nil {
		err = i.awaitHolder(ctx, s)
		gpus = i.ledger.of(s.Container.ID)
	} else {
		gpus, err = i.await(ctx, s)
	}
	_, h.Part = i.ledger.sharing(s.Container.ID)
	return gpus, h, err
}

func (i *Isolator) acquireToShare(ctx context.Context, s isolator.Spec) ([]GPU, handle, error) {
	if !s.CommandTask || amount(s.Resources) != 1 {
		return nil, handle{}, sdk.Errorf(sdk.InvalidArgument, "the label %s needs exactly 1 GPU, and no executor", gpupart.SharedLabel)
	}
	gpus, err := i.await(ctx, s)
	if slices.ContainsFunc(gpus, GPU.isMIG) {
		err = sdk.Errorf(sdk.FailedPrecondition, "%s is a MIG device, which tasks can't share: ask for a whole one", gpus[0].UUID)
	}
	return gpus, handle{Shares: new(nameOf(s.Task, s))}, err
}

// awaitHolder assigns a fraction of a GPU to a task. A separate task, the holder, owns the whole GPU. The agent
// launches tasks concurrently, so awaitHolder may have to wait for the holder to start.
func (i *Isolator) awaitHolder(ctx context.Context, s isolator.Spec) error {
	fraction, err := strconv.ParseFloat(s.Labels[gpupart.FractionLabel], 64)
	switch valid := err == nil && fraction > 0 && fraction < 1; {
	case !valid:
		return sdk.Errorf(sdk.InvalidArgument, "the label %s must be a number between 0 and 1, such as 0.25", gpupart.FractionLabel)
	case amount(s.Resources) > 0:
		return sdk.Errorf(sdk.InvalidArgument, "a task with the label %s can't also have whole GPUs", gpupart.HolderLabel)
	case s.Container.Parent != "":
		return sdk.Errorf(sdk.InvalidArgument, "in a task group, the executor needs the label %s", gpupart.HolderLabel)
	}
	name := nameOf(s.Labels[gpupart.HolderLabel], s)
	if !poll(ctx, holderTimeout, func() bool { return i.ledger.join(s.Container.ID, name, fraction) }) {
		return sdk.Errorf(sdk.FailedPrecondition, "%s: no holder %.100q in this framework and role", gpupart.HolderGone, name.Task)
	}
	return nil
}

// apportion estimates one task's usage of a shared GPU. The driver measures only the whole GPU, so the usage is split in
// proportion to the tasks' GPU fractions. The sum argument is the total of those fractions.
func (p part) apportion(u isolator.GPUUsage, sum float64) isolator.GPUUsage {
	share := p.Fraction / max(sum, p.Fraction) // sum leaves out p if p was just cleaned up, so cap the share at 1
	if u.Utilization != nil {
		u.Utilization = new(*u.Utilization * share)
	}
	if u.MemUsedBytes != nil {
		u.MemUsedBytes = new(uint64(float64(*u.MemUsedBytes) * share))
	}
	if u.MemTotalBytes != nil {
		u.MemTotalBytes = new(uint64(float64(*u.MemTotalBytes) * p.Fraction))
	}
	return u
}
