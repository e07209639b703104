package agent

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"runtime"
	"strings"
	"time"
	"unique"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
)

// sandbox is the directory of an ended container. Keep the struct small, because a principal can have thousands, and
// they don't count toward its memory quota. All other details are in the container's record on disk.
type sandbox struct {
	key    string                // the key of the container's record
	parent unique.Handle[string] // the prefix of the directory's path, which a framework's sandboxes share
	rest   string                // the rest of the directory's path
	ended  time.Duration         // when the container ended, on the monotonic clock
	owner  uint32                // see ownerHash
}

type removal struct{ principal, key string }

// keepSandbox records that a container has ended, and schedules the removal of its sandbox.
func (a *Agent) keepSandbox(c record.Container) {
	key := record.ContainerKey(c.ID)
	a.write(key, c.Encode())
	a.scheduleRemoval(key, c)
}

// scheduleRemoval adds a sandbox to its principal's queue. The published state shares the queue's array, so never modify an entry.
func (a *Agent) scheduleRemoval(key string, c record.Container) {
	split := max(strings.LastIndex(c.Directory, "executors"), 0)
	s := sandbox{
		key: key, parent: unique.Make(c.Directory[:split]), rest: strings.Clone(c.Directory[split:]),
		ended: a.now.Mono - max(a.now.Wall.Sub(c.Ended), 0), owner: ownerHash(c.Framework, c.Executor),
	}
	a.countUndeleted(c.Principal, 1)
	a.sandboxes[c.Principal] = append(a.sandboxes[c.Principal], s)
	switch n := len(a.sandboxes[c.Principal]); {
	case n > a.cfg.MaxSandboxes:
		a.removeOldest(c.Principal)
	case n == 1:
		a.setTimer(TimerID{Kind: TimerSandbox, Key: c.Principal}, s.ended+a.cfg.GCDelay-a.now.Mono)
	}
}

// expireSandboxes removes sandboxes from a principal's queue until it finds one that is younger than maxAge.
func (a *Agent) expireSandboxes(principal string, maxAge time.Duration) {
	a.budget.Do(func() bool {
		queue := a.sandboxes[principal]
		if len(queue) == 0 {
			return true
		}
		if a.now.Mono-queue[0].ended < maxAge {
			a.setTimer(TimerID{Kind: TimerSandbox, Key: principal}, queue[0].ended+a.cfg.GCDelay-a.now.Mono)
			return true
		}
		a.removeOldest(principal)
		return false
	})
}

// countUndeleted adjusts a principal's number of sandboxes, and charges its memory quota for any beyond MaxSandboxes.
// The charge is needed because a task can delay its sandbox's removal indefinitely, and later removals then pile up.
func (a *Agent) countUndeleted(principal string, more int) {
	a.counts.removals += int64(more)
	before := a.excessSandboxes(principal)
	if a.undeleted[principal] += more; a.undeleted[principal] == 0 {
		delete(a.undeleted, principal)
	}
	a.quota.Charge(principal, (a.excessSandboxes(principal)-before)*removalBytes)
}

func (a *Agent) excessSandboxes(principal string) int {
	return max(a.undeleted[principal]-a.cfg.MaxSandboxes, 0)
}

// removeOldest starts to remove the first sandbox in a principal's queue. That sandbox then no longer counts against MaxSandboxes.
func (a *Agent) removeOldest(principal string) {
	queue := a.sandboxes[principal]
	a.sandboxes[principal] = queue[1:]
	if len(queue) == 1 {
		delete(a.sandboxes, principal)
		a.cancelTimer(TimerID{Kind: TimerSandbox, Key: principal})
	}
	directory := queue[0].parent.Value() + queue[0].rest
	a.removals[directory] = removal{principal: principal, key: queue[0].key}
	a.tryRemoval(directory)
}

func (a *Agent) tryRemoval(directory string) {
	if r, ok := a.removals[directory]; ok {
		a.emit(RemoveSandbox{Principal: r.principal, Directory: directory})
	}
}

const removalRetry = 10 * time.Minute

// sandboxRemoved handles the result of a removal. It forgets the sandbox on success, and schedules another attempt on failure.
func (a *Agent) sandboxRemoved(e SandboxRemoved) {
	if e.Err != "" {
		a.counts.removalsFailed++
		a.log(slog.LevelError, "sandbox not removed; trying again later", slog.String("directory", e.Directory),
			slog.Duration("after", removalRetry), slog.String("error", e.Err))
		a.setTimer(TimerID{Kind: TimerRemoval, Key: e.Directory}, removalRetry)
		return
	}
	if r, ok := a.removals[e.Directory]; ok { // otherwise, the sandbox was freed early and is still in the queue
		delete(a.removals, e.Directory)
		a.countUndeleted(r.principal, -1)
		a.counts.removalsSucceeded++
		a.write(r.key, nil)
	}
}

// folderName returns the folder name for an ID. On Windows, it alters invalid names such as CON and a:b. Two IDs may
// then share a folder, but that's harmless, because the sandboxes inside are named after their containers.
func folderName(id string) string {
	if runtime.GOOS != "windows" {
		return id
	}
	name := strings.Map(func(r rune) rune {
		if strings.ContainsRune(`<>:"|?* `, r) {
			return '_'
		}
		return r
	}, id)
	if stem, _, _ := strings.Cut(name, "."); !filepath.IsLocal(stem) || strings.HasSuffix(name, ".") {
		return fmt.Sprintf("_%.120s_", name)
	}
	return name
}
