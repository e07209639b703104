package upload

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
)

// spareFile is a file that may be dropped to make room.
type spareFile struct {
	path string
	size int64
}

// spareFiles returns the files that may be dropped, in that order: those that nothing uses, and then those of old
// versions, oldest first. The caller holds the team's lock.
func (f *Folder) spareFiles(team string) (spare []spareFile) {
	used, err := f.withBlobs(team, f.Used(team))
	if err != nil {
		return nil
	}
	kept, old, _ := f.withHistory(team, used) // an old image whose manifest can't be read counts as unused
	add := func(digest string, replaced time.Time) {
		path := f.path(team, digest)
		info, err := os.Stat(path)
		if err == nil && (info.ModTime().Before(replaced) || time.Since(info.ModTime()) > shortGrace) {
			spare = append(spare, spareFile{path, info.Size()})
		}
	}
	entries, _ := os.ReadDir(f.dir(team)) // the folder doesn't exist until the first upload
	for _, e := range entries {
		if digest := digestOf(e.Name()); !kept[digest] && !strings.HasPrefix(e.Name(), partial) {
			add(digest, time.Time{})
		}
	}
	for _, former := range slices.Backward(old) {
		add(former.Digest, former.Replaced)
	}
	return spare
}

// drop deletes files until they add up to the given bytes, and returns how many bytes it has freed. Each file counts for at least
// minimum. If all of them together aren't enough, drop deletes none, so that a refused push doesn't cost the team its history.
func drop(files []spareFile, bytes, minimum int64) (freed int64) {
	var all int64
	for _, file := range files {
		all += max(file.size, minimum)
	}
	for _, file := range files {
		if all >= bytes && freed < bytes && os.Remove(file.path) == nil {
			freed += max(file.size, minimum)
		}
	}
	return freed
}

// ensureDisk returns an error unless the disk has room for the remaining bytes of a file of the given size. If necessary,
// it drops the team's old images and uploads. The caller must not hold any team's lock.
func (f *Folder) ensureDisk(name string, size, remaining int64) error {
	if f.Disk == nil {
		return nil
	}
	free, margin := f.Disk()
	if margin == 0 || free-remaining >= floorFor(size, margin) {
		return nil
	}
	team := strings.TrimSuffix(name, imagesSuffix)
	images := ImagesOf(team)
	defer f.lock(team).Unlock() // always in this order
	defer f.lock(images).Unlock()
	free, _ = f.Disk() // another push may have made room meanwhile
	floor := floorFor(size, margin)
	if f.taken(team)+f.taken(images)+size <= margin/smallPart { // a team with next to nothing isn't what has filled the disk
		floor = margin / 2
	}
	other := images
	if name == images {
		other = team
	}
	short := floor + remaining - free
	if short <= 0 || drop(slices.Concat(f.spareFiles(name), f.spareFiles(other)), short, 0) >= short {
		return nil
	}
	return rest.NewError(http.StatusRequestEntityTooLarge, fmt.Sprintf("the disk of the scheduler's machine is too full for %s more: "+
		"it has %s free, and %s must stay free. Dropping the old versions of team %s wouldn't be enough; remove images with "+
		"`mezzo image remove` or jobs with `mezzo job stop --purge`, or ask an operator for more disk space",
		job.MiB(size), job.MiB(free), job.MiB(floor), team))
}

// A file, or all of a team's files, count as small up to this fraction of the disk's margin. That's 160 MiB on a large disk.
const smallPart = 32

// floorFor returns how many bytes a file must leave free. Large files stop earlier, so that they can't block other teams' deployments.
func floorFor(size, margin int64) int64 {
	if size > margin/smallPart {
		return margin + margin/4
	}
	return margin
}

// diskReader checks the disk before each part of a file is written, because other pushes and other programs write to the disk, too.
// Setting the announced size aside instead would let a slow sender block everybody else.
type diskReader struct {
	io.Reader

	folder          *Folder
	team            string
	size, remaining int64
}

// Read implements io.Reader.
func (r *diskReader) Read(p []byte) (int, error) {
	if r.remaining > 0 {
		if err := r.folder.ensureDisk(r.team, r.size, r.remaining); err != nil {
			return 0, err
		}
	}
	n, err := r.Reader.Read(p)
	r.remaining -= int64(n)
	return n, err
}

// taken returns how much of its quota a team has used. The caller holds the team's lock.
func (f *Folder) taken(team string) int64 { return f.deleteUnused(team, nil, time.Time{}) }

// Release deletes an image whose tag was removed, without a grace period. It keeps the parts that another tag or a stored version uses.
// It also keeps those that were sent or offered after the tag was last seen, because another push needs them.
func (f *Folder) Release(team, digest string, seen time.Time) {
	images := ImagesOf(team)
	defer f.lock(images).Unlock()
	parts, _ := f.withBlobs(images, map[string]bool{digest: true}) // Sweep finds what this misses
	used, usedErr := f.withBlobs(images, f.Used(images))
	kept, _, err := f.withHistory(images, used)
	if err != nil || usedErr != nil {
		return
	}
	for part := range parts {
		path := f.path(images, part)
		if info, err := os.Stat(path); err == nil && !kept[part] && info.ModTime().Before(seen) {
			_ = os.Remove(path)
		}
	}
}

// tagSnapshot has the tags that each team had at a time.
type tagSnapshot struct {
	at     time.Time
	byTeam map[string]map[string]string
}

// releaseUntagged releases the images whose tags were removed since the previous call, which is how followers learn of that.
// It takes the result of the previous call.
func (g *Group) releaseUntagged(before tagSnapshot) tagSnapshot {
	now := tagSnapshot{time.Now(), map[string]map[string]string{}}
	for team, state := range g.Store.States() {
		now.byTeam[team] = state.ImageTags()
		for tag, digest := range before.byTeam[team] {
			if now.byTeam[team][tag] == "" {
				g.Release(team, digest, before.at)
			}
		}
	}
	return now
}
