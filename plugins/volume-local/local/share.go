//go:build linux

package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// team_share limits how much data is in volumes, not their sizes. A limit on sizes would allow only a few volumes, because most have
// the default size and stay nearly empty. The plugin periodically divides a team's remaining space among the team's mounted volumes,
// and has ext4 reserve the rest of each volume's free space. So writes fail cleanly, and the limit holds even if the plugin runs late.

// rationInterval is the shortest pause between two calls to ration.
const rationInterval = 250 * time.Millisecond

// overhead returns the maximum size of an image's journal and inodes. The limit that claim.withhold sets doesn't apply to them.
func overhead(size int64) int64 { return size / 32 }

// charge returns the overhead that counts against a share. An elastic volume uses few of its inodes, and a team must be able
// to have many such volumes, so it counts like a volume of a tenth of the disk. Inodes beyond that count once they're on the disk.
func (c Config) charge(size, disk int64) int64 {
	if c.isElastic(size, disk) {
		size = min(size, disk/10)
	}
	return overhead(size)
}

// account is the disk usage of one payer's volumes. A payer is the user or principal that a volume counts against.
type account struct {
	taken     int64 // the bytes that count against this payer's share: data plus overhead, or the space on disk if that's more
	data      int64 // the bytes of actual data; only these reduce other payers' shares, so empty volumes can't use up those shares
	unwritten int64 // the bytes in the volumes' files that aren't on the disk yet
	mounts    []*claim
}

// claim records how much disk space a payer or a volume wants, and how much it's given.
type claim struct {
	at            string // the mount point
	wanted, given int64
	sized         int64     // how much of wanted is for volumes with a size
	asked         int64     // how much of wanted a user has had set aside; see Volumes.setAside
	data          int64     // the bytes that a volume has
	rushUntil     time.Time // until when the volume gets most of the room, because it has just used up its part
}

func newClaim(image, at string, wanted, data int64, elastic bool) *claim {
	if !elastic {
		return &claim{at: at, wanted: wanted, sized: wanted, data: data}
	}
	c := &claim{at: at, wanted: wanted, data: data}
	size, _ := strconv.ParseInt(attribute(image, roomAsked), 10, 64) // most volumes don't have the attribute
	c.askFor(size)
	return c
}

// accounts returns the accounts by payer, and the total of their data.
func (v *Volumes) accounts() (all map[string]*account, data int64, _ error) {
	entries, err := os.ReadDir(v.folder)
	disk, _, _ := space(v.folder) // if this fails, so has ReadDir
	points, all := v.mountPoints(), map[string]*account{}
	for _, e := range entries {
		image, at := filepath.Join(v.folder, e.Name()), points[e.Name()]
		var file unix.Stat_t
		if unix.Stat(image, &file) != nil || file.Mode&unix.S_IFMT != unix.S_IFREG {
			continue
		}
		payer := attribute(image, maker)
		a := cmp.Or(all[payer], &account{})
		all[payer] = a
		onDisk, inFiles := file.Blocks*512, int64(used(image, cmp.Or(at, image))) //nolint:gosec // it's less than the size
		a.taken += max(onDisk, min(inFiles+v.config.charge(file.Size, disk), file.Size))
		a.data += max(onDisk, inFiles)
		data += max(onDisk, inFiles)
		a.unwritten += max(inFiles-onDisk, 0)
		if at != "" && onDisk < file.Size { // a reserved volume already has all its space
			a.mounts = append(a.mounts, newClaim(image, at, max(file.Size-inFiles, 0), inFiles, v.config.isElastic(file.Size, disk)))
		}
	}
	return all, data, err
}

// mountPoints returns the mount points of the volumes in use, by volume name.
func (v *Volumes) mountPoints() map[string]string {
	points := map[string]string{}
	agents, _ := os.ReadDir(v.mounts) // the folder may not exist yet
	for _, agent := range agents {
		names, _ := os.ReadDir(filepath.Join(v.mounts, agent.Name()))
		for _, e := range names {
			points[e.Name()] = filepath.Join(v.mounts, agent.Name(), e.Name())
		}
	}
	return points
}

// shareOf returns how many bytes a payer's volumes may use, given how much data the other payers' volumes hold.
func (c Config) shareOf(disk, others int64) int64 {
	return int64(c.TeamShare * float64(max(disk-others, 0)))
}

// leftFree returns how many bytes volumes must leave free on a disk for other programs, such as a master. This margin is
// smaller than the margins for volume copies and for isolator-disk, so copies and sandboxes run out of space before volumes do.
func leftFree(disk int64) int64 { return headroom(disk) / 2 }

// checkShare returns an error if the extra bytes would put a payer over its team_share, or if the disk is already too full.
func (v *Volumes) checkShare(payer string, more int64) error {
	if v.config.TeamShare == 0 {
		return nil
	}
	disk, free, err := space(v.folder)
	if err != nil {
		return err
	}
	all, data, err := v.accounts()
	if err != nil {
		return err
	}
	own := cmp.Or(all[payer], &account{})
	if most := v.config.shareOf(disk, data-own.data); own.taken+more > most {
		return fmt.Errorf(tooMuch, "the team's volumes on this machine", (own.taken+more)>>20, "its team_share of the disk", most>>20, advice)
	}
	if free < leftFree(disk) {
		return fmt.Errorf("the machine's disk is too full: with team_share, volumes leave %d MiB free; %s", leftFree(disk)>>20, advice)
	}
	return nil
}

// forecast returns a function that estimates how much of a claim an unmounted volume of a payer would be given.
func (v *Volumes) forecast() func(payer string, c *claim) int64 {
	unlimited := func(_ string, c *claim) int64 { return c.wanted }
	if v.config.TeamShare == 0 || v.config.Reserve {
		return unlimited
	}
	all, data, err := v.accounts()
	disk, free, spaceErr := space(v.folder)
	if cmp.Or(err, spaceErr) != nil {
		return unlimited
	}
	return func(payer string, c *claim) int64 {
		a := cmp.Or(all[payer], &account{})
		divide(min(v.config.shareOf(disk, data-a.data)-a.taken, free-leftFree(disk)), append(slices.Clone(a.mounts), c))
		return c.given
	}
}

// keepRationing calls ration periodically until ctx ends. With many volumes, it does so less often.
func (v *Volumes) keepRationing(ctx context.Context) {
	var warned time.Time
	for pause := rationInterval; backoff.Sleep(ctx, pause) == nil; {
		began := time.Now()
		if err := v.ration(); err != nil && time.Since(warned) > time.Hour {
			warned = time.Now()
			v.logger.Warn("team_share doesn't limit the writes to some volumes", "error", err)
		}
		pause = min(max(rationInterval, 20*time.Since(began)), 20*rationInterval)
	}
}

// ration divides the free disk space among the users and principals that pay for volumes, and then among each one's mounted volumes.
func (v *Volumes) ration() error {
	if v.config.TeamShare == 0 || len(v.mountPoints()) == 0 {
		return nil
	}
	v.rationing.Lock()
	defer v.rationing.Unlock()
	all, data, err := v.accounts()
	disk, free, spaceErr := space(v.folder)
	if err := cmp.Or(err, spaceErr); err != nil {
		return err
	}
	v.noteRushes(all, time.Now())
	for a, c := range v.config.allot(all, data, disk, free) {
		divide(c.given, a.mounts)
		for _, m := range a.mounts {
			err = errors.Join(err, m.withhold())
		}
	}
	return err
}

// noteRushes finds the volumes that have used up most of their part since the last time. The caller holds v.rationing.
func (v *Volumes) noteRushes(all map[string]*account, now time.Time) {
	const rushTime = time.Minute // long enough for a retry, which may first delete what it has written
	latest := map[string]*claim{}
	for _, a := range all {
		for _, m := range a.mounts {
			if last := v.rationed[m.at]; last != nil && m.data-last.data > last.given/2 {
				m.rushUntil = now.Add(rushTime)
			} else if last != nil && now.Before(last.rushUntil) {
				m.rushUntil = last.rushUntil
			}
			latest[m.at] = m
		}
	}
	v.rationed = latest
}

// allot divides the free disk space among the payers. What one of them has set aside counts like a size, so it can't starve the others.
func (c Config) allot(all map[string]*account, data, disk, free int64) map[*account]*claim {
	room := free - leftFree(disk)
	var payers []*claim
	claims := map[*account]*claim{}
	for _, a := range all {
		var wanted, sized int64
		for _, m := range a.mounts {
			wanted, sized = wanted+m.wanted, sized+m.sized+m.asked
		}
		claims[a] = &claim{sized: sized, wanted: max(min(wanted, c.shareOf(disk, data-a.data)-a.taken, room-a.unwritten), 0)}
		payers = append(payers, claims[a])
	}
	divide(room, payers)
	return claims
}

// divide splits room among the claims. What users have set aside comes first. Volumes with a size follow, for up to three quarters
// of the room, so that df shows what they have asked for, and then those in a rush, likewise. The rest goes half evenly and half by
// the claims' data, so that a large volume doesn't look full only because its team has many small ones.
func divide(room int64, claims []*claim) {
	var data int64
	for _, c := range claims {
		data, c.given = data+c.data, 0
	}
	room -= distribute(room, claims, func(c *claim) (wanted, weight int64) { return c.asked, 1 })
	room -= distribute(room/4*3, claims, func(c *claim) (wanted, weight int64) { return min(c.sized, c.wanted), 1 })
	room -= distribute(room/4*3, claims, func(c *claim) (wanted, weight int64) {
		if c.rushUntil.IsZero() {
			return 0, 1
		}
		return c.wanted - c.given, 1
	})
	distribute(room, claims, func(c *claim) (wanted, weight int64) { return c.wanted - c.given, c.data + data/int64(len(claims)) + 1 })
}

// distribute adds room to the claims by weighted max-min fairness: if a claim wants less than its part, the others share
// what's left over. It returns how much it has given.
func distribute(room int64, claims []*claim, demand func(*claim) (wanted, weight int64)) (given int64) {
	var weights int64
	for _, c := range claims {
		_, weight := demand(c)
		weights += weight
	}
	perWeight := func(c *claim) float64 {
		wanted, weight := demand(c)
		return float64(wanted) / float64(weight)
	}
	slices.SortFunc(claims, func(a, b *claim) int { return cmp.Compare(perWeight(a), perWeight(b)) })
	for _, c := range claims {
		wanted, weight := demand(c)
		part := min(wanted, int64(float64(max(room-given, 0))*float64(weight)/float64(weights)))
		c.given, given, weights = c.given+part, given+part, weights-weight
	}
	return given
}

// withhold limits a volume's free space to c.given bytes by having ext4 reserve the rest. Not even root can use the
// reserved space. Unmounting the volume resets the reserve.
func (c *claim) withhold() error {
	top, err := unix.Open(filepath.Join(c.at, contents), unix.O_PATH|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil //nolint:nilerr // the volume isn't mounted, so there's nothing to limit
	}
	defer unix.Close(top) //nolint:errcheck // an O_PATH handle, held only so that the loop device isn't reused for another volume
	return setReserve(top, func(fs unix.Statfs_t) uint64 {
		if c.given >= c.wanted {
			return ownReserve(fs.Blocks)
		}
		allowed := uint64(c.given / int64(fs.Bsize)) //nolint:gosec,unconvert // never negative; the type depends on the architecture
		return max(ownReserve(fs.Blocks), fs.Bfree-min(allowed, fs.Bfree))
	})
}

// setReserve sets how many blocks ext4 keeps from the files of a mounted image. The first argument is an open folder in it.
func setReserve(top int, blocks func(unix.Statfs_t) uint64) error {
	var folder unix.Stat_t
	var fs unix.Statfs_t
	if err := cmp.Or(unix.Fstat(top, &folder), unix.Fstatfs(top, &fs)); err != nil {
		return fmt.Errorf("measure a volume: %w", err)
	}
	device, err := os.Readlink(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(folder.Dev), unix.Minor(folder.Dev)))
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join("/sys/fs/ext4", filepath.Base(device), "reserved_clusters"), strconv.AppendUint(nil, blocks(fs), 10), 0)
}
