//go:build linux

package local

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/plugins/internal/mount"
	"github.com/mezzo-cluster/mezzo/plugins/volume-local/archive"
	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

// ExportVolume writes a volume's files as a tar archive.
func (v *Volumes) ExportVolume(ctx context.Context, r volume.ExportVolumeRequest, to io.Writer) error {
	top, end, err := v.beginExport(ctx, r)
	if err != nil {
		return refusal(err)
	}
	defer end()
	defer top.Close()
	return refusal(archive.Write(ctx, to, top))
}

// DigestVolume returns the digest of a volume's files.
func (v *Volumes) DigestVolume(ctx context.Context, r volume.DigestVolumeRequest) (string, error) {
	top, end, err := v.beginExport(ctx, volume.ExportVolumeRequest{Instance: r.Instance, Volume: r.Volume, ID: r.ID})
	if err != nil {
		return "", refusal(err)
	}
	defer end()
	defer top.Close()
	digest, err := archive.Digest(ctx, top)
	return digest, refusal(err)
}

// beginExport opens a volume, and marks it as being exported. Call the returned function when the export ends.
func (v *Volumes) beginExport(ctx context.Context, r volume.ExportVolumeRequest) (top *os.File, end func(), _ error) {
	unlock, err := v.lock(ctx, r.Volume)
	if err != nil {
		return nil, nil, err
	}
	defer unlock()
	path := filepath.Join(v.folder, r.Volume)
	if _, err := find(path, r.ID); err != nil {
		return nil, nil, err
	}
	if err := v.checkUnmounted(r.Instance, r.Volume); err != nil && r.Idle {
		return nil, nil, err
	}
	if top, err = v.open(ctx, path); err != nil {
		return nil, nil, err
	}
	return top, v.exports.begin(&r), nil
}

// ImportVolume makes a volume from a tar archive.
func (v *Volumes) ImportVolume(ctx context.Context, t volume.Target, from io.Reader) (made volume.Imported, err error) {
	draft := v.newDraft()
	defer os.RemoveAll(draft) //nolint:errcheck // Recover removes any leftover draft
	if err := v.prepareImport(ctx, t, draft); err != nil {
		return made, refusal(err)
	}
	if err := v.fill(ctx, draft, from); err != nil {
		return made, refusal(err)
	}
	if made.Sha256, err = v.readBack(ctx, draft); err != nil {
		return made, refusal(fmt.Errorf("read the new volume back: %w", err))
	}
	made.ID, err = v.publish(ctx, draft, t.Volume)
	return made, refusal(err)
}

func (v *Volumes) prepareImport(ctx context.Context, t volume.Target, draft string) error {
	size := int64(min(t.SizeBytes, math.MaxInt64))
	if size != 0 && size < leastSize {
		return errTooSmall
	}
	if err := v.checkFree(t.Volume); err != nil {
		return err
	}
	if err := os.MkdirAll(v.folder, 0o700); err != nil {
		return err
	}
	if err := v.checkDisk(0); err != nil {
		return err
	}
	if err := v.makeEmpty(ctx, draft, size, volume.MountRequest{UID: nobody, GID: nobody, Principal: t.Principal}); err != nil {
		return err
	}
	if info, err := os.Stat(draft); err == nil && info.IsDir() && mount.Open(draft) { // the archive may contain setuid programs
		return fmt.Errorf("other users can enter %s; give the volume a size, or have the agent's operator run chmod 700 on that folder", v.folder)
	}
	return nil
}

func (v *Volumes) fill(ctx context.Context, draft string, from io.Reader) error {
	info, err := os.Stat(draft)
	if err != nil {
		return err
	}
	top, err := v.open(ctx, draft)
	if err != nil {
		return err
	}
	defer top.Close()
	room := v.watchDisk(top)
	if info.IsDir() {
		room = v.watchDisk(nil)
	} else if v.config.Reserve {
		room = func(int64) error { return nil }
	}
	err = archive.Unpack(ctx, top, from, room)
	if errors.Is(err, unix.ENOSPC) && !info.IsDir() && v.checkDisk(0) == nil {
		return fmt.Errorf("the files don't fit into a volume of %d MiB; ask for a larger size (%w)", info.Size()>>20, err)
	} else if err != nil {
		return err
	}
	return syncAll(top)
}

// readBack exports a newly written volume and returns the archive's SHA-256 hash. It first evicts a disk image from the page cache.
func (v *Volumes) readBack(ctx context.Context, draft string) (string, error) {
	if err := dropCache(ctx, draft); err != nil {
		return "", err
	}
	top, err := v.open(ctx, draft)
	if err != nil {
		return "", err
	}
	defer top.Close()
	hash := sha256.New()
	err = archive.Write(ctx, hash, top)
	return hex.EncodeToString(hash.Sum(nil)), err
}

// dropCache evicts a disk image from the page cache, so that the next mount reads from the disk. It does nothing for a folder.
func dropCache(ctx context.Context, image string) error {
	file, err := os.Open(image)
	if err != nil {
		return err
	}
	defer file.Close()
	if info, err := file.Stat(); err != nil || info.IsDir() {
		return err
	}
	if err := errors.Join(awaitDetached(ctx, image), file.Sync()); err != nil {
		return err
	}
	return unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED) //nolint:gosec // a file descriptor fits in an int
}
