package inventory

import (
	"context"
	"fmt"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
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

// WatchRoom tells the state machine when a disk becomes full or has space again, until ctx ends.
func (v *Inventory) WatchRoom(ctx context.Context, runtimeDir string) {
	folders := []folder{{"work_dir", v.Conf.WorkDir, 16 << 20}, {"runtime_dir", runtimeDir, 1 << 20}}
	told := ""
	for {
		if now := lacking(folders, told != ""); (now == "") != (told == "") {
			told = now
			v.Post(agent.RoomChanged{Lacking: now})
		}
		if backoff.Sleep(ctx, roomInterval) != nil {
			return
		}
	}
}

// WatchDisk tells the state machine regularly how full the disk of the sandboxes is, until ctx ends.
func (v *Inventory) WatchDisk(ctx context.Context) {
	for backoff.Sleep(ctx, v.Conf.DiskWatchInterval) == nil {
		v.Post(agent.DiskUsed{Share: usedShare(v.Conf.WorkDir)})
	}
}
