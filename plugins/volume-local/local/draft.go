//go:build linux

package local

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/encoding/archive"
	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

// unfinished is the name prefix of drafts, which are volumes that are being created or deleted. Recover removes
// leftover drafts. Tasks can't use a name with this prefix.
const unfinished = "@new-"

var errTaken = errors.New("a volume with the new name exists already")

// newDraft returns a temporary path for a new volume. A disk image at that path already counts toward the size limits.
func (v *Volumes) newDraft() string { return filepath.Join(v.folder, unfinished+rand.Text()) }

// makeEmpty creates an empty draft volume that the task's user owns. If size is 0, the volume gets the default size.
func (v *Volumes) makeEmpty(ctx context.Context, draft string, size int64, r volume.MountRequest) error {
	user := v.config.payer(r)
	done, err := v.waiting.Take(ctx, strconv.FormatInt(user, 10), 1)
	if err != nil {
		return err
	}
	defer done()
	v.creating.Lock()
	defer v.creating.Unlock()
	root := v.newDraft()
	defer os.RemoveAll(root) //nolint:errcheck // Recover tries again
	made, mode := filepath.Join(root, contents), os.FileMode(0o755)
	if r.UID == nobody {
		mode = 0o777 | os.ModeSticky
	}
	if err := errors.Join(os.MkdirAll(made, 0o700), os.Chown(made, int(r.UID), int(r.GID)), os.Chmod(made, mode)); err != nil {
		return err
	}
	disk, _, err := space(v.folder)
	if err != nil {
		return err
	}
	if size = cmp.Or(size, v.config.defaultSize(disk)); size == 0 {
		return os.Rename(made, draft)
	}
	if err := v.checkRoom(strconv.FormatInt(user, 10), 0, size); err != nil {
		return err
	}
	if err := makeImage(ctx, draft, root, size, user); err != nil {
		return err
	}
	if v.config.Reserve { // allocate only after mkfs, because mkfs frees the unused blocks
		return allocate(draft, size)
	}
	return nil
}

// checkFree returns an error unless the name is available for a new volume.
func (v *Volumes) checkFree(name string) error {
	if strings.HasPrefix(name, unfinished) || name == "lost+found" {
		return sdk.Errorf(sdk.InvalidArgument, "a volume can't have the name %q", name)
	}
	_, err := os.Lstat(filepath.Join(v.folder, name))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return cmp.Or(err, errTaken)
}

// seal gives a finished draft its ID, and syncs the draft to disk.
func seal(draft string) (id string, _ error) {
	file, err := os.Open(draft)
	if err != nil {
		return "", err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return "", err
	}
	return idOf(draft, info), file.Sync()
}

// publish gives a new volume its ID, syncs it to disk, and renames it from its temporary path (draft) to name. It fails
// if another volume has taken that name in the meantime.
func (v *Volumes) publish(ctx context.Context, draft, name string) (id string, _ error) {
	id, err := seal(draft)
	if err != nil {
		return "", err
	}
	unlock, err := v.lock(ctx, name)
	if err != nil {
		return "", err
	}
	defer unlock()
	if err := cmp.Or(ctx.Err(), v.checkFree(name)); err != nil {
		return "", err
	}
	return id, v.move(draft, name)
}

// move renames a volume or a draft, and syncs the new name to disk.
func (v *Volumes) move(from, name string) error {
	if err := os.Rename(from, filepath.Join(v.folder, name)); err != nil {
		return err
	}
	return errors.Join(atomicfile.SyncDir(v.folder), atomicfile.SyncDir(filepath.Dir(v.folder))) // v.folder itself may be new
}

// headroom returns how many bytes must stay free when a volume is copied, so that the other volumes on the disk keep working.
func headroom(disk int64) int64 { return min(disk/20, 1<<30) }

// checkDisk returns an error if writing this many bytes would leave less than the headroom free on the disk.
func (v *Volumes) checkDisk(bytes int64) error {
	disk, free, err := space(v.folder)
	if err == nil && free-bytes < headroom(disk) {
		return fmt.Errorf("the machine's disk is too full: %d MiB are free, the copy needs at least %d MiB more, and %d MiB stay free for other volumes",
			free>>20, max(bytes>>20, 1), headroom(disk)>>20)
	}
	return err
}

// watchDisk returns a function that stops a copy before the disk fills up. If the copy goes into an image, pass any open file in
// that image. The function then syncs the image before each measurement, because unsynced writes don't show up as used disk space.
func (v *Volumes) watchDisk(inImage *os.File) archive.Room {
	var allowed int64 // how many bytes may be written before the next check
	return func(bytes int64) error {
		if allowed -= bytes; allowed >= 0 {
			return nil
		}
		if inImage != nil {
			if err := syncAll(inImage); err != nil {
				return err
			}
		}
		disk, _, err := space(v.folder)
		allowed = headroom(disk) / 8
		return cmp.Or(err, v.checkDisk(bytes))
	}
}

func syncAll(file *os.File) error {
	if err := unix.Syncfs(int(file.Fd())); err != nil { //nolint:gosec // a descriptor
		return fmt.Errorf("write to the disk: %w", err)
	}
	return nil
}
