//go:build linux

package disk

import (
	"cmp"
	"context"
	"errors"
	"math"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// A survey may take surveyTime, or hastyTime when the disk is almost full. After that, it uses what it has counted so far.
const surveyTime, hastyTime = 30 * time.Second, time.Second

// unmeasurable is the size that is assumed for a container whose folders can't be measured.
const unmeasurable = 1 << 45

// user is a consumer of disk space. It's either a group of containers that share a limit, or a recently ended container's sandbox.
type user struct {
	*container // nil if the container has ended
	id         string
	used       atomic.Uint64
	tooDeep    atomic.Bool
}

func (u *user) excess() uint64 {
	used := u.used.Load()
	if u.container == nil {
		return used
	}
	return used - min(used, u.limit.Load())
}

// survey measures how much disk space, or how many inodes, each user is using now.
func (e *evictor) survey(ctx context.Context, kind supplyKind, folder string) []*user {
	ctx, stop := context.WithTimeout(ctx, surveyTime)
	defer stop()
	go e.hurry(ctx, kind, folder, stop)
	users, byID := e.users()
	var walks sync.WaitGroup
	for _, u := range users {
		walks.Go(func() { e.measureUser(ctx, kind, u) })
	}
	scanned := make(chan struct{})
	go func() { // use a goroutine, because a file on a network file system can block addDeleted forever
		defer close(scanned)
		e.addDeleted(ctx, kind, folder, byID)
	}()
	walks.Wait()
	select {
	case <-scanned:
	case <-ctx.Done():
	}
	return users
}

// hurry cuts a survey short. Once hastyTime has passed, it calls stop as soon as the disk is almost out of space or inodes.
func (e *evictor) hurry(ctx context.Context, kind supplyKind, folder string, stop func()) {
	for pause := hastyTime; backoff.Sleep(ctx, pause) == nil; pause = glance {
		if e.supplies(folder)[kind].critical() {
			stop()
		}
	}
}

// users returns all users, and a map from each container's ID to its user.
func (e *evictor) users() (all []*user, byID map[string]*user) {
	e.mu.Lock()
	defer e.mu.Unlock()
	byID = map[string]*user{}
	for id, c := range e.containers {
		if c.Owner == "" {
			byID[id] = &user{container: c, id: id}
			all = append(all, byID[id])
		}
	}
	for id, c := range e.containers {
		if owner := byID[c.Owner]; owner != nil {
			byID[id] = owner
		}
	}
	for folder := range e.freeing {
		all = append(all, &user{id: folder})
	}
	return all, byID
}

func (e *evictor) measureUser(ctx context.Context, kind supplyKind, u *user) {
	tenant, folders := "", []string{u.id}
	if u.container != nil && u.Project != 0 {
		q, _ := readQuota(u.Folders[0], u.Project) // Watch reports the error
		u.used.Add([...]uint64{space: q.bytes(), inodes: q.Files * leastFileSize}[kind])
		return
	} else if u.container != nil {
		tenant, folders = u.tenant(), append(e.foldersOf(u.container), e.keptRemains(u.container)...)
	}
	for _, folder := range folders {
		n, err := e.meters[kind].measureFolder(ctx, tenant, folder, math.MaxUint64)
		u.used.Add(n)
		if errors.Is(err, errTooDeep) && u.container != nil && !u.tooDeep.Swap(true) { // count it as huge, so that deep folders can't hide files
			u.used.Add(unmeasurable)
		}
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	// If the survey was cut short, the count may be too low. Use the last full measurement if that is larger.
	if ctx.Err() != nil && kind == space && u.container != nil && u.container.used != nil {
		u.used.Store(max(u.used.Load(), *u.container.used))
	}
}

// keptRemains returns the sandboxes left by c's ended child containers. It skips a sandbox if the agent still has time to
// delete it (see freeingTime), or if the child requested its own disk space.
func (e *evictor) keptRemains(c *container) (folders []string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, r := range c.remains {
		if _, fresh := e.freeing[r.Folder]; !fresh && r.Paid == 0 {
			folders = append(folders, r.Folder)
		}
	}
	return folders
}

// addDeleted counts the deleted files that containers keep open, because a walk can't find them. It recognizes a
// container's processes by their cgroups, whose names contain the container's ID.
func (e *evictor) addDeleted(ctx context.Context, kind supplyKind, folder string, byID map[string]*user) {
	var disk unix.Statfs_t
	if unix.Statfs(folder, &disk) != nil {
		return
	}
	seen := map[[2]uint64]bool{}
	processes, _ := filepath.Glob("/proc/[0-9]*") // the pattern is valid
	for _, process := range processes {
		u := userOf(process, byID)
		if u == nil || u.Project != 0 {
			continue
		}
		open, _ := os.ReadDir(process + "/fd") // the process may have ended
		for _, fd := range open {
			if ctx.Err() != nil {
				return
			}
			file, ok := deletedFile(process+"/fd/"+fd.Name(), &disk)
			if id := [2]uint64{file.Dev, file.Ino}; ok && !seen[id] {
				seen[id] = true
				u.used.Add(e.meters[kind].size(&file))
			}
		}
	}
}

// userOf returns the user of the innermost container that a process is in, or nil.
func userOf(process string, byID map[string]*user) (found *user) {
	cgroups, _ := os.ReadFile(process + "/cgroup") // the process may have ended
	for name := range strings.FieldsFuncSeq(string(cgroups), func(r rune) bool { return r == '/' || r == '\n' }) {
		found = cmp.Or(byID[name], found)
	}
	return found
}

// deletedFile stats an open file, and reports whether the file is deleted and on the given disk. It recognizes the disk
// by the file system's size, because a file in an image has a different device number than the disk.
func deletedFile(link string, disk *unix.Statfs_t) (file unix.Stat_t, ok bool) {
	if target, err := os.Readlink(link); err == nil && !strings.HasSuffix(target, " (deleted)") {
		return file, false
	}
	var fs unix.Statfs_t
	if unix.Stat(link, &file) != nil || unix.Statfs(link, &fs) != nil {
		return file, false
	}
	return file, file.Nlink == 0 && fs.Blocks == disk.Blocks && fs.Bsize == disk.Bsize
}
