//go:build linux

package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/encoding/archive"
	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

var _ interface {
	volume.Copier
	volume.Digester
	volume.Repacker
} = (*Volumes)(nil)

// SnapshotVolume makes a point-in-time copy of a volume.
func (v *Volumes) SnapshotVolume(ctx context.Context, r volume.SnapshotVolumeRequest) (made volume.Snapshot, err error) {
	draft := v.newDraft()
	defer os.RemoveAll(draft) //nolint:errcheck // Recover removes any leftover draft
	if made.Paused, err = v.copyVolume(ctx, r, draft); err != nil {
		return made, refusal(err)
	}
	made.ID, err = v.publish(ctx, draft, r.To)
	return made, refusal(err)
}

// copyVolume copies a volume to draft. It holds the volume's lock, so calls that would mount or change the volume wait.
func (v *Volumes) copyVolume(ctx context.Context, r volume.SnapshotVolumeRequest, draft string) (paused time.Duration, _ error) {
	unlock, err := v.lock(ctx, r.Volume)
	if err != nil {
		return 0, err
	}
	defer unlock()
	path := filepath.Join(v.folder, r.Volume)
	info, err := find(path, r.ID)
	if err != nil {
		return 0, err
	}
	if err := v.checkFree(r.To); err != nil {
		return 0, err
	}
	top, err := v.open(ctx, path)
	if err != nil {
		return 0, err
	}
	defer top.Close()
	if !info.IsDir() {
		return v.copyImage(ctx, path, top, draft)
	}
	if v.checkUnmounted(r.Instance, r.Volume) != nil {
		return 0, errors.New("the volume is a folder, which can't be frozen, and a task uses it; stop the task, or copy its live files")
	}
	return 0, v.copyFolder(ctx, top, draft)
}

func (v *Volumes) copyFolder(ctx context.Context, top *os.File, draft string) error {
	if err := os.Mkdir(draft, 0o700); err != nil {
		return err
	}
	return v.fillFrom(ctx, draft, top)
}

// copyImage copies a volume's disk image to a new file at the path draft. The top argument is the root folder of the mounted image.
func (v *Volumes) copyImage(ctx context.Context, image string, top *os.File, draft string) (paused time.Duration, _ error) {
	if err := syncAll(top); err != nil { // syncing now shortens the freeze below, and makes the image's disk usage accurate
		return 0, err
	}
	from, err := os.Open(image)
	if err != nil {
		return 0, err
	}
	defer from.Close()
	to, err := os.OpenFile(draft, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return 0, err
	}
	defer to.Close() //nolint:errcheck // publish syncs the file, which reports write errors
	copyData, err := v.prepareCopy(ctx, from, to)
	if err != nil {
		return 0, err
	}
	defer writeBackMeanwhile(ctx, to, startWriting)()
	if paused, err = whileFrozen(ctx, top, copyData); err != nil {
		return 0, err
	}
	if err := unix.Removexattr(draft, copyOf); err != nil {
		return 0, err
	}
	return paused, renewID(ctx, draft)
}

// prepareCopy checks that there's room for a copy of an image. It returns a function that makes the copy in the fastest way available.
func (v *Volumes) prepareCopy(ctx context.Context, from, to *os.File) (copyData func() error, _ error) {
	source, target := int(from.Fd()), int(to.Fd()) //nolint:gosec // descriptors
	var file unix.Stat_t
	if err := unix.Fstat(source, &file); err != nil {
		return nil, err
	}
	// With the reserve setting, don't use reflinks, because a shared block needs new space when it's overwritten.
	// Otherwise, clone the first block to find out whether reflinks work.
	reflinks := !v.config.Reserve && unix.IoctlFileCloneRange(target, &unix.FileCloneRange{Src_fd: int64(source), Src_length: 64 << 10}) == nil
	disk, _, _ := space(v.folder) // if this fails, so does checkShare
	if err := v.checkShare(attribute(from.Name(), maker), file.Blocks*512+v.config.charge(file.Size, disk)); err != nil {
		return nil, err // without this check, the copy could take space that the original needs
	}
	if err := v.claimRoom(from.Name(), to, file.Size); err != nil {
		return nil, err
	}
	switch {
	case v.config.Reserve:
		return func() error { return archive.CopySparse(ctx, to, from, func(int64) error { return nil }) }, nil
	case reflinks:
		return func() error { return unix.IoctlFileClone(target, source) }, v.checkDisk(0)
	}
	return func() error { return archive.CopySparse(ctx, to, from, v.watchDisk(nil)) }, v.checkDisk(file.Blocks * 512)
}

// claimRoom gives an unfinished copy the original image's size and creator, so that the copy counts toward the size limits.
// It fails if the copy would exceed a limit.
func (v *Volumes) claimRoom(image string, draft *os.File, size int64) error {
	v.creating.Lock()
	defer v.creating.Unlock()
	if err := draft.Truncate(0); err != nil { // drop the block that prepareCopy may have cloned to test reflinks
		return err
	}
	if err := v.checkRoom(attribute(image, maker), 0, size); err != nil {
		return err
	}
	for name, value := range map[string]string{maker: attribute(image, maker), growing: attribute(image, growing), copyOf: filepath.Base(image)} {
		if value == "" {
			continue
		}
		if err := unix.Setxattr(draft.Name(), name, []byte(value), 0); err != nil {
			return fmt.Errorf("set the attribute %s: %w", name, err)
		}
	}
	if v.config.Reserve {
		if err := allocate(draft.Name(), size); err != nil {
			return err
		}
	}
	return draft.Truncate(size)
}
