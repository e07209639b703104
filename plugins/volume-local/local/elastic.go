//go:build linux

package local

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// A volume without a size is elastic: it grows until its team's share is used up. The plugin doesn't resize it as it fills, because a fast
// writer could outrun that, and because the kernel resizes a mounted file system only for a process with CAP_SYS_RESOURCE. Instead, the
// sparse image is as large as the disk before a task gets it, and Volumes.ration hands out the room.

// sized is an extended attribute that is set once a task has asked for a size. It keeps tasks that name no size from lifting the limit.
const sized = "trusted.mezzo.sized"

// roomAsked is an extended attribute with the number of bytes that a user wants an elastic volume's files to be able to take.
const roomAsked = "trusted.mezzo.room"

// slack is set aside beyond the size that a user has asked for, so that one file of that size fits into an empty volume.
const slack = 1 << 20

// elastic reports whether volumes without a size grow by themselves. They do if team_share limits them, and no setting goes by their sizes.
func (c Config) elastic() bool {
	return c.TeamShare > 0 && c.Size == nil && !c.Reserve && c.perUser() == 0
}

// elasticSize returns the size of an elastic volume's image.
func (c Config) elasticSize(disk int64) int64 {
	size := min(disk, 15<<40) // a file on ext4 must be smaller than 16 TiB
	if c.MaxSize > 0 {
		size = min(size, int64(c.MaxSize))
	}
	return max(size&^(1<<20-1), leastSize)
}

// isElastic reports whether an image is large enough for an elastic volume. It allows for disks whose size varies, as on ZFS.
func (c Config) isElastic(size, disk int64) bool {
	return c.elastic() && size >= c.elasticSize(disk)/16*15
}

// grows reports whether a volume is elastic now.
func (v *Volumes) grows(image string, info os.FileInfo) bool {
	disk, _, err := space(v.folder)
	return err == nil && attribute(image, sized) == "" && v.config.isElastic(sizeOf(image, info), disk)
}

// noteSize records that a task has asked for a size. An elastic volume stays elastic, because it can't shrink to that size.
func (v *Volumes) noteSize(image string, info os.FileInfo, size int64) error {
	if attribute(image, sized) != "" || size < info.Size() && v.grows(image, info) {
		return nil
	}
	return setAttribute(image, sized, size)
}

// askFor makes a claim ask for what its volume lacks to hold size bytes.
func (c *claim) askFor(size int64) {
	if c.asked = 0; size > c.data {
		c.asked = min(size-c.data, c.wanted-slack) + slack
	}
}

// setAside lets an elastic volume's files take size bytes, ahead of its payer's other volumes. It replaces the volume's earlier
// request, and fails if the room isn't there, or is set aside for other volumes.
func (v *Volumes) setAside(image, at string, size int64) error {
	v.rationing.Lock()
	defer v.rationing.Unlock()
	all, data, err := v.accounts()
	disk, free, spaceErr := space(v.folder)
	info, statErr := os.Stat(image)
	if err := cmp.Or(err, spaceErr, statErr); err != nil {
		return err
	}
	a, inFiles := cmp.Or(all[attribute(image, maker)], &account{}), int64(used(image, at)) //nolint:gosec // it's less than the size
	own := &claim{at: at, wanted: max(info.Size()-inFiles, 0), data: inFiles}
	own.askFor(size)
	a.mounts = append(slices.DeleteFunc(a.mounts, func(c *claim) bool { return c.at == at }), own)
	left := cmp.Or(v.config.allot(all, data, disk, free)[a], &claim{}).given + own.asked
	for _, c := range a.mounts {
		left -= c.asked
	}
	if most := inFiles + max(min(left, own.wanted)-slack, 0); size > most {
		return fmt.Errorf("its files can take at most %d MiB, because the rest of the team's share of the disk is in use, "+
			"or set aside for other volumes; delete files or volumes, or move the volume", most>>20)
	}
	return setAttribute(image, roomAsked, size)
}

// forgetSize leaves it to the next task whether a volume has a size. A restore or a move gives its copy a size only to make the files fit.
func forgetSize(image string) { _ = unix.Removexattr(image, sized) } // most volumes don't have the attribute

// stretch makes an unmounted volume elastic, unless a task has asked for a size. If that isn't possible now, the volume
// keeps working at its old size. An error means that the resize has begun, and that the volume must not be mounted.
func (v *Volumes) stretch(ctx context.Context, image string, info os.FileInfo) error {
	if !v.config.elastic() || attribute(image, sized) != "" || attribute(image, growing) != "" || v.grows(image, info) {
		return nil
	}
	disk, _, err := space(v.folder)
	size := min(v.config.elasticSize(disk), largestResize(image))
	if err != nil || size <= info.Size() {
		return err
	}
	err = resizeOffline(ctx, image, func() error { return v.extend(image, info, size) })
	if err == nil {
		return unix.Removexattr(image, growing)
	}
	if attribute(image, growing) != "" {
		return err
	}
	v.logger.Warn("volume without a size can't grow; will try again at its next mount", "volume", info.Name(), "error", err)
	return nil
}

// largestResize returns a size that resize2fs can reach. The group descriptors must fit into one group, which is small if the blocks are.
func largestResize(image string) int64 {
	super, _ := readSuperblock(image) // if that fails, so does e2fsck
	if binary.LittleEndian.Uint32(super[logBlockSize:]) == 0 {
		return 512 << 30
	}
	return 15 << 40
}
