//go:build linux

package cgroups

import (
	"fmt"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/sys/cgroupdir"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// A task can pass a pipe, a socket or a file in memory to another one, and end. That memory stays in use, while the master offers it to
// others. The kernel goes on charging it to the tenant's cgroup, so the remains are what that has beyond its containers. They must fit
// into what the tenant's containers have requested and don't use.
//
// The kernel doesn't say who keeps such memory in use, and it can be somebody else. A client can keep the pages of a download, for example,
// long after the server has ended. So remains are tolerated while the machine has plenty of memory, and network buffers never count.
//
// The kernel charges a file's inode and name to the tenant that used it first, and any other tenant can keep the kernel from dropping them.
// So they must not count. Version 2 reports how much memory they use, but version 1 lumps them together with pipes and sockets. With
// version 1, we therefore excuse kernel memory that can't be dropped, up to the size of the whole machine's inode and name caches. Those
// caches shrink when memory runs short.

const (
	// freeRemains is how much a tenant may have on top of its requests.
	freeRemains = 64 << 20
	// auditInterval is how often remains are measured. That usually reads three files for each tenant.
	auditInterval = 500 * time.Millisecond
	// graceChecks is how many checks the remains may be too large without shrinking: the kernel takes a while to free memory.
	graceChecks = 3
	// leastShrinking is how much they must shrink between two checks.
	leastShrinking = 16 << 20
	// reclaimTimeout is how long to wait for the kernel to drop caches, in all checks together. A task can refill them forever.
	reclaimTimeout = 30 * time.Second
)

// startAudit starts to measure an account's remains, unless that happens already. The caller holds the accounts' lock.
func (i *Isolator) startAudit(a *account) {
	if !a.audited {
		a.audited = true
		go i.audit(a)
	}
}

// claims returns those of an account's containers.
func (i *Isolator) claims(a *account) []claim {
	i.accounts.mu.Lock()
	defer i.accounts.mu.Unlock()
	return slices.Collect(maps.Values(a.running))
}

// audit ends a tenant's containers if the remains don't fit into what they have requested, and memory is short. It returns when none are left.
func (i *Isolator) audit(a *account) {
	i.hierarchy.squeeze(a.group, unlimited) // the plugin may have died in reclaim
	checks, least := 0, int64(math.MaxInt64)
	var deadline time.Time // for dropping caches
	var excused int64      // kernel memory left after dropping caches; trying again would only cost the tenant its cached files
	for {
		time.Sleep(auditInterval)
		claims := i.claims(a)
		if len(claims) == 0 {
			return
		}
		b := i.excuse(i.balance(a.group, claims), excused)
		if b.excess > 0 && availableMemory(i.proc) > i.plenty {
			b.excess = 0
		}
		if checks == 0 {
			deadline = time.Now().Add(reclaimTimeout)
		}
		if b.excess > 0 && time.Now().Before(deadline) { // at every check, because tasks that have ended since the last one leave caches, too
			i.reclaim(a.group, b.held-b.excess, deadline)
			b = i.excuse(i.balance(a.group, i.claims(a)), excused)
		}
		switch {
		case b.excess <= 0:
			checks, least = 0, math.MaxInt64
		case checks == 0:
			checks, least = 1, b.excess
		case b.excess < least-leastShrinking:
			least = b.excess
		default:
			if checks++; checks < graceChecks {
				break
			}
			if excused = b.kernel; i.excuse(b, excused).excess > 0 {
				i.endAll(a, b.remains)
			}
		}
	}
}

// balance describes the memory of a tenant, in bytes and without cached files.
type balance struct {
	held    int64 // all of it
	remains int64 // what belongs to no container
	kernel  int64 // how much of that is the kernel's, with version 1
	excused int64 // how much of that doesn't count
	excess  int64 // how much of the remains doesn't fit; the other figures are only exact if this is positive
}

func (i *Isolator) balance(tenant group, claims []claim) balance {
	folder := i.hierarchy.memory(tenant)
	b := balance{held: held(folder)}
	b.excess = b.held - i.free
	for _, c := range claims {
		if c.group.account != "" {
			b.excess -= min(c.memory, b.held)
		}
	}
	if b.excess <= 0 {
		return b
	}
	// The folder also has the containers that another process of this plugin has prepared, during a reload.
	ids, err := cgroupdir.Children(folder)
	if err != nil {
		return balance{}
	}
	used, inside := map[string]int64{}, int64(0)
	b.kernel = count(folder, kernelUsageV1)
	for _, id := range ids {
		b.kernel -= count(filepath.Join(folder, id), kernelUsageV1)
		used[id] = held(filepath.Join(folder, id))
		inside += used[id]
	}
	b.held = min(b.held, held(folder)) // containers may have freed memory in the meantime
	b.remains = b.held - inside
	b.excess = b.remains - i.free
	for _, c := range claims {
		if c.group.account == "" {
			used[c.group.id] = held(i.hierarchy.memory(c.group))
		}
		b.excess -= min(max(c.memory-used[c.group.id], 0), b.held)
	}
	return b
}

const kernelUsageV1 = "memory.kmem.usage_in_bytes"

// excuse subtracts the kernel memory that may be inodes and file names from the excess, up to the given number of bytes. This replaces any
// amount that was excused before.
func (i *Isolator) excuse(b balance, most int64) balance {
	if most = min(most, b.kernel); most > 0 {
		most = min(most, i.slab())
		b.excess, b.excused = b.excess+b.excused-most, most
	}
	return b
}

// reclaimableSlab returns the size of the machine's caches of inodes, names and the like, in bytes. It includes those that are in use.
func reclaimableSlab() int64 { return meminfo("SReclaimable") }

// meminfo returns a figure from /proc/meminfo in bytes, or 0 if it's unknown.
func meminfo(name string) int64 { return meminfoIn("/proc", name) }

func meminfoIn(proc, name string) int64 {
	_, rest, _ := strings.Cut(read(proc, "meminfo"), name+":")
	size, _, _ := strings.Cut(rest, "kB")
	n, _ := strconv.ParseInt(strings.TrimSpace(size), 10, 64)
	return n << 10
}

// held returns how much memory a cgroup and its children have, apart from caches and network buffers. It subtracts those from the total, because the kernel's
// statistics have no line for some kinds of memory, such as pages that only a pipe refers to.
func held(folder string) int64 {
	total := count(folder, "memory.current")
	if total == 0 {
		total = count(folder, "memory.usage_in_bytes")
	}
	stat := table(folder, "memory.stat")
	line := func(v1, v2 string) int64 {
		if n, ok := stat["total_"+v1]; ok {
			return int64(n) //nolint:gosec // an amount of memory
		}
		return int64(stat[v2]) //nolint:gosec // the same
	}
	files := line("cache", "file") - line("shmem", "shmem")
	// Some files that aren't shmem have no disk either, such as those of memfd_secret. But mapped files count as cached even if they're
	// locked: anybody can lock a library that another tenant has read first.
	droppable := line("active_file", "active_file") + line("inactive_file", "inactive_file") + line("mapped_file", "file_mapped")
	return max(total-min(files, droppable)-line("", "slab_reclaimable")-line("", "sock"), 0)
}

// reclaim has the kernel drop a tenant's caches until it has no more than most. Some of the kernel's own caches look like remains: the
// inodes of files that ended tasks have used, and the removed cgroups that cached files refer to.
func (i *Isolator) reclaim(tenant group, most int64, deadline time.Time) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		i.hierarchy.squeeze(tenant, most)
		i.hierarchy.squeeze(tenant, unlimited)
	}()
	select {
	case <-done:
	case <-time.After(time.Until(deadline)):
	}
}

// endAll ends all of a tenant's containers. There is no telling which one holds the remains.
func (i *Isolator) endAll(a *account, remains int64) {
	why := isolator.Limitation{Reason: isolator.LimitationMemory, Message: fmt.Sprintf(
		"Memory limit exceeded: ended tasks of %s have left %d MB in files, pipes or sockets on this agent, which count toward its other tasks. "+
			"Close or delete them, or request more memory", a.tenant, remains>>20)}
	watched := map[group]*member{}
	i.mu.Lock()
	for m := range i.members[a.group.parent()] {
		watched[m.group] = m
	}
	i.mu.Unlock()
	for _, c := range i.claims(a) {
		if m := watched[c.group]; m != nil {
			i.evict(m, why)
			continue
		}
		i.end(c.group, why) // tasks that end before they're watched could pass the remains on forever
	}
}
