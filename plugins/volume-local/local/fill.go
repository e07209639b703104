//go:build linux

package local

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"math"
	"os"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/encoding/archive"
)

// spareBlocks is how many blocks a write may need beside its data: for a name, attributes, and the trees that find them.
const spareBlocks = 16

// fill unpacks an archive into an empty draft, reads the draft back from the disk, and compares it with the archive.
// It returns the SHA-256 hash of the draft's export.
func (v *Volumes) fill(ctx context.Context, draft string, from io.Reader) (string, error) {
	f := &filler{volumes: v, draft: draft}
	defer f.close()
	if err := f.open(ctx); err != nil {
		return "", err
	}
	expected, err := f.unpack(ctx, from)
	if err != nil {
		return "", err
	}
	return v.readBack(ctx, draft, func(ctx context.Context, to io.Writer, top *os.File) error {
		return archive.Verify(ctx, to, top, expected)
	})
}

// fillFrom fills an empty draft with the files below another volume's top folder.
func (v *Volumes) fillFrom(ctx context.Context, draft string, top *os.File) error {
	files, sink := io.Pipe()
	written := make(chan struct{})
	go func() {
		defer close(written)
		_ = sink.CloseWithError(archive.Write(ctx, sink, top))
	}()
	_, err := v.fill(ctx, draft, files)
	_ = files.Close()
	<-written
	return err
}

// readBack exports a draft from the disk, and returns the SHA-256 hash of the export.
func (v *Volumes) readBack(ctx context.Context, draft string, export func(context.Context, io.Writer, *os.File) error) (string, error) {
	if err := dropCache(ctx, draft); err != nil {
		return "", err
	}
	top, err := v.open(ctx, draft)
	if err != nil {
		return "", err
	}
	defer top.Close()
	hash := sha256.New()
	if err := export(ctx, hash, top); err != nil {
		return "", fmt.Errorf("read the new volume back: %w", err)
	}
	return hex.EncodeToString(hash.Sum(nil)), nil
}

// filler makes room in a draft. The files of a full volume may not fit into another of that size, or even into a larger one:
// the copy can need more blocks for folders and extents, and its journal, block size and number of inodes can differ.
// So a copy may use most of ext4's own reserve. If that isn't enough, the image grows, unless the files alone exceed its size.
type filler struct {
	volumes   *Volumes
	draft     string
	top       *os.File
	watchDisk archive.Room
	// stopWriteback is nil for a folder.
	stopWriteback func()

	asked, size    int64 // the image's size at first, and now; 0 for a folder
	share, written int64
}

// unpack unpacks an archive into the open draft, syncs the draft, and closes it.
func (f *filler) unpack(ctx context.Context, from io.Reader) (archive.Checksum, error) {
	defer f.close()
	expected, err := archive.Unpack(ctx, func(bytes, inodes int64) (*os.File, error) {
		err := f.reserve(ctx, bytes, inodes)
		return f.top, err
	}, from)
	if err != nil {
		return expected, err
	}
	return expected, syncAll(f.top)
}

func (f *filler) close() {
	if f.stopWriteback != nil {
		f.stopWriteback()
	}
	_ = f.top.Close() // it may be nil, or closed already
}

func (f *filler) open(ctx context.Context) error {
	info, err := os.Stat(f.draft)
	if err != nil {
		return err
	}
	if f.top, err = f.volumes.open(ctx, f.draft); err != nil {
		return err
	}
	if info.IsDir() {
		f.watchDisk, f.share = f.volumes.watchDisk(nil), math.MaxInt64
		return nil
	}
	f.stopWriteback = writeBackMeanwhile(ctx, f.top, unix.Syncfs)
	if f.size = info.Size(); f.asked == 0 {
		f.asked = f.size
	}
	if f.watchDisk = f.volumes.watchDisk(f.top); f.volumes.config.Reserve {
		f.watchDisk = func(int64) error { return nil }
	}
	// If this fails, the image grows a little sooner.
	_ = setReserve(int(f.top.Fd()), func(fs unix.Statfs_t) uint64 { return ownReserve(fs.Blocks) / 4 }) //nolint:gosec // a descriptor
	f.share, err = f.volumes.wholeShare(attribute(f.draft, maker))
	return err
}

// reserve makes room for more bytes and inodes.
func (f *filler) reserve(ctx context.Context, bytes, inodes int64) error {
	if f.written += bytes; f.written > f.share {
		return fmt.Errorf("the files are more than the team's team_share of this machine's disk, which is %d MiB", f.share>>20)
	}
	for f.size > 0 {
		var fs unix.Statfs_t
		if err := unix.Fstatfs(int(f.top.Fd()), &fs); err != nil { //nolint:gosec // a descriptor
			return err
		}
		free := (int64(fs.Bavail) - spareBlocks) * int64(fs.Bsize) //nolint:gosec,unconvert // the types depend on the architecture
		if free >= bytes && int64(fs.Ffree) >= inodes {            //nolint:gosec // far below the limit
			break
		}
		if err := f.enlarge(ctx); err != nil {
			return fmt.Errorf("the files don't fit into a volume of %d MiB; ask for a larger size (%w)", f.asked>>20, err)
		}
	}
	return f.watchDisk(bytes + 8<<10) // even a small write can take two blocks
}

// enlarge grows the image by 3%, or doubles what it has grown so far. Not every machine can do that while it's mounted.
func (f *filler) enlarge(ctx context.Context) error {
	if f.written > f.asked {
		return unix.ENOSPC
	}
	if err := syncAll(f.top); err != nil {
		return err
	}
	f.close()
	more := max(f.asked/32, f.size-f.asked, 1<<20) &^ (1<<20 - 1)
	if err := f.volumes.grow(ctx, f.draft, f.draft, f.size+more); err != nil {
		return err
	}
	return f.open(ctx)
}

// wholeShare returns the most data that team_share lets one volume of a payer have. The payer's other volumes don't count,
// because a copy usually replaces one of them.
func (v *Volumes) wholeShare(payer string) (int64, error) {
	if v.config.TeamShare == 0 {
		return math.MaxInt64, nil
	}
	all, data, err := v.accounts()
	disk, _, spaceErr := space(v.folder)
	return v.config.shareOf(disk, data-cmp.Or(all[payer], &account{}).data), cmp.Or(err, spaceErr)
}
