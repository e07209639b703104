package daemon

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"runtime"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/runstore"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

const (
	// roomInterval is the interval between checks whether a disk is full.
	roomInterval = time.Second
	// minInodes is how many inodes must be free.
	minInodes = 100
)

// folder is a folder that the agent writes to.
type folder struct {
	setting, path string
	// least is how many bytes must be free.
	least uint64
}

// lacking returns which folder has too little space for new tasks, or "". If one had too little before, twice the
// minimum must be free, so that the result doesn't change every second.
func lacking(folders []folder, before bool) string {
	factor := uint64(1)
	if before {
		factor = 2
	}
	for _, f := range folders {
		bytes, inodes, ok := freeSpace(f.path)
		switch {
		case !ok:
		case bytes < factor*f.least:
			return fmt.Sprintf("%s %s has less than %d MiB free", f.setting, f.path, factor*f.least>>20)
		case inodes < factor*minInodes:
			return fmt.Sprintf("%s %s has fewer than %d inodes free", f.setting, f.path, factor*minInodes)
		}
	}
	return ""
}

// watchRoom tells the state machine when a disk becomes full or has space again, until ctx ends.
func (a *agentDaemon) watchRoom(ctx context.Context) {
	folders := []folder{{"work_dir", a.conf.WorkDir, 16 << 20}, {"runtime_dir", a.runtimeDir(), 1 << 20}}
	told := ""
	for {
		if now := lacking(folders, told != ""); (now == "") != (told == "") {
			told = now
			a.loop.Post(agent.RoomChanged{Lacking: now})
		}
		if backoff.Sleep(ctx, roomInterval) != nil {
			return
		}
	}
}

// full returns a problem if the agent refuses new tasks because a disk is full.
func (a *agentDaemon) full() []string {
	if s := a.State(); s != nil && s.Lacking != "" {
		return []string{"the agent refuses new tasks: " + s.Lacking}
	}
	return nil
}

// fullMetric returns a metric that is 1 while a disk is full.
func (a *agentDaemon) fullMetric() prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "mezzo_agent_disk_full", Help: "1 while the agent refuses new tasks because a disk is full, 0 otherwise.",
	}, func() float64 { return float64(len(a.full())) })
}

// spareFolder returns where the run store continues while work_dir is full. It's never in the folder for temporary files, where other users
// could put records.
func (a *agentDaemon) spareFolder() string {
	if a.conf.RuntimeDir == "" && (runtime.GOOS != "linux" || !isRoot()) {
		return ""
	}
	return filepath.Join(a.runtimeDir(), a.durable.Instance()+".run")
}

// runsPort writes to the run store. If even its spare folder is full, it waits: the agent must not
// do anything that isn't saved.
type runsPort struct {
	daemon *agentDaemon
	ctx    context.Context //nolint:containedctx // ends with the agent
}

func (p runsPort) Append(ops ...record.Op) error {
	for waited := false; ; waited = true {
		err := p.daemon.runs.Append(ops...)
		if !errors.Is(err, runstore.ErrFull) {
			return err
		}
		if !waited {
			p.daemon.Log.Error("disk full: waiting for space before reporting on tasks", "error", err)
		}
		if backoff.Sleep(p.ctx, roomInterval) != nil {
			return err
		}
	}
}

// watchDisk tells the state machine regularly how full the disk of the sandboxes is, until ctx ends.
func (a *agentDaemon) watchDisk(ctx context.Context) {
	for backoff.Sleep(ctx, a.conf.DiskWatchInterval) == nil {
		a.loop.Post(agent.DiskUsed{Share: usedShare(a.conf.WorkDir)})
	}
}
