//go:build linux

package disk

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

const (
	// glance is how often the evictor checks the free space. A check takes one system call.
	glance = 100 * time.Millisecond
	// freeingTime is how long the agent may take to delete a sandbox when the disk is nearly full.
	freeingTime = 2 * time.Minute
	// settleTime is how long the evictor waits after a container ends, to allow time for the image's disk space to be freed.
	settleTime = time.Second
	// worthwhile is how far a task must exceed its request to be evicted. The threshold is lower on a small disk.
	worthwhile = 16 << 20
)

// supply tracks a disk's space or inodes: how much is free, and how much to keep free. An inode counts as leastFileSize bytes.
type supply struct {
	kind       supplyKind
	free, kept uint64
}

type supplyKind int

const (
	space supplyKind = iota
	inodes
)

func (s supply) short() bool { return s.free < s.kept }

// critical reports whether the disk is very nearly full. If so, usage scans stop early, and even a task within its request can be evicted.
func (s supply) critical() bool { return s.free < s.kept/2 }

// exhausted reports whether the disk is so full that even the daemons will soon be unable to write. Volumes stop growing before that.
func (s supply) exhausted() bool { return s.free < s.kept/16 }

// least returns the smallest amount of the supply that's worth evicting a container for.
func (s supply) least() uint64 { return min(s.kept/8, worthwhile) }

func (s supply) text(amount uint64) string {
	if s.kind == inodes {
		return fmt.Sprintf("%d files", amount/leastFileSize)
	}
	return fmt.Sprintf("%d MB", amount>>20)
}

// evictor kills containers when their disk is nearly full, as Kubernetes does under node pressure. By default, the
// agent acts first: it deletes the sandboxes of ended tasks when free space drops to 10%.
type evictor struct {
	*Isolator
	meters [2]*meter // by supplyKind; they run at normal priority, and don't queue behind the regular measurements

	spared  [2]uint64    // by supplyKind: how much was free when the evictor last found nothing to evict
	retryAt [2]time.Time // when to check again, even if usage hasn't grown
}

func newEvictor(i *Isolator) *evictor {
	w := make(worker)
	go w.run()
	count := func(s *unix.Stat_t) uint64 {
		entry := *s
		entry.Blocks = 0
		return size(&entry)
	}
	return &evictor{Isolator: i, meters: [2]*meter{space: {worker: w, size: size}, inodes: {worker: w, size: count}}}
}

func (e *evictor) run(ctx context.Context) {
	for backoff.Sleep(ctx, glance) == nil {
		e.step(ctx)
	}
}

// step evicts one container if necessary, and waits for the container to be cleaned up.
func (e *evictor) step(ctx context.Context) {
	folder := e.refresh()
	// Check space and inodes separately. One may stay low with no task to blame, and that must not hide a shortage of the other.
	for _, s := range e.supplies(folder) {
		if !s.short() || time.Now().Before(e.retryAt[s.kind]) && s.free+s.least()/2 > e.spared[s.kind] {
			continue
		}
		users := e.survey(ctx, s.kind, folder)
		now := e.supplies(folder)[s.kind]
		if !now.short() || now.free > s.free+s.least() { // the shortage is over, or something is being deleted, so don't evict yet
			continue
		}
		worst := choose(now, users)
		switch {
		case worst == nil:
			e.spared[s.kind], e.retryAt[s.kind] = now.free, time.Now().Add(e.config.Interval)
		case worst.container == nil || worst.evicted.Load() != nil: // already ended or evicted, so its space is about to be freed
			e.spared[s.kind], e.retryAt[s.kind] = now.free, time.Now().Add(settleTime)
		default:
			e.evict(ctx, now, worst)
			return
		}
	}
}

// refresh forgets the sandboxes that the agent should have deleted by now. It returns the sandbox of an arbitrary
// container, which tells the caller which disk to measure. If there are no containers, it returns "".
func (e *evictor) refresh() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	maps.DeleteFunc(e.freeing, func(_ string, ended time.Time) bool { return time.Since(ended) > freeingTime })
	for _, c := range e.containers {
		return c.Folders[0]
	}
	return ""
}

// supplies measures the disk that holds a folder. The result is indexed by supplyKind. On error, neither supply counts as short.
func (e *evictor) supplies(folder string) [2]supply {
	var fs unix.Statfs_t
	if unix.Statfs(folder, &fs) != nil {
		return [2]supply{}
	}
	block := uint64(fs.Bsize) //nolint:gosec // never negative
	return [2]supply{
		{space, fs.Bavail * block, min(uint64(e.config.KeepFree), fs.Blocks*block/100*8)}, //nolint:gosec // never negative
		{inodes, fs.Ffree * leastFileSize, fs.Files / 20 * leastFileSize},
	}
}

// choose returns the disk consumer to evict, or nil. It prefers the one that's furthest above its request. As a last resort, it
// picks the largest one, because the agent may have promised more space than is left after the system, images and volumes.
func choose(s supply, users []*user) *user {
	if worst := largest(s, users, (*user).excess); worst != nil || !s.critical() {
		return worst
	}
	// Volumes matter more than a sandbox, and they will soon stop accepting data. So even a task that is within its request may be evicted.
	worst := largest(s, users, func(u *user) uint64 { return u.used.Load() })
	if worst != nil && (s.free+worst.used.Load() >= s.kept || s.exhausted()) {
		return worst
	}
	return nil
}

// largest returns the disk consumer for which the amount function is highest, or nil if that amount is too small to matter.
// It also returns nil if all amounts add up to less than half of the free space, because then something else must be
// filling the disk. If a task keeps writing, the sum will eventually be large enough.
func largest(s supply, users []*user, amount func(*user) uint64) *user {
	var together uint64
	for _, u := range users {
		together += amount(u)
	}
	if len(users) == 0 || together < s.free/2 {
		return nil
	}
	worst := slices.MaxFunc(users, func(a, b *user) int { return cmp.Compare(amount(a), amount(b)) })
	if amount(worst) <= s.least() {
		return nil
	}
	return worst
}

func (e *evictor) evict(ctx context.Context, s supply, u *user) {
	used, request := u.used.Load(), u.limit.Load()
	l := isolator.Limitation{Reason: isolator.LimitationDisk, Used: used, Limit: request}
	l.Message = fmt.Sprintf("The machine's disk is nearly full, and this task was furthest above its request: "+
		"it has %s, and its disk allows %s; raise the task's disk, or write less", s.text(used), s.text(request))
	switch {
	case u.tooDeep.Load():
		l.Message = "The machine's disk is nearly full, and this task's " + errTooDeep.Error()
	case used <= request:
		l.Message = fmt.Sprintf("The machine's disk is full, and this task had the most on it, %s; "+
			"ask the operator to free space, or to offer less disk", s.text(used))
	}
	e.log.Warn("ending a container because the disk is nearly full", "container", u.id, "has", s.text(used), "free", s.text(s.free))
	u.evicted.Store(&l)
	close(u.eviction)
	select {
	case <-u.cleaned:
	case <-time.After(5 * settleTime): // stop waiting, because another task may also be filling the disk
	}
	_ = backoff.Sleep(ctx, settleTime)
}
