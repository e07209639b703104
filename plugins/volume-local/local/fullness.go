//go:build linux

package local

import (
	"context"
	"encoding/binary"
	"os"

	"golang.org/x/sys/unix"
)

// These are field offsets in ext4's superblock.
const blocksLow, freeLow, logBlockSize, blocksHigh, freeHigh, overheadBlocks = 0x4, 0xc, 0x18, 0x150, 0x158, 0x248

// fullness returns how many bytes of an image are used and available, as df counts them, or zeros if it can't tell. If the
// image isn't mounted at the given path, the result doesn't reflect team_share.
func fullness(image, at string) (used, available uint64) {
	var fs unix.Statfs_t
	if mounted(at) && unix.Statfs(at, &fs) == nil {
		return (fs.Blocks - fs.Bfree) * uint64(fs.Frsize), fs.Bavail * uint64(fs.Frsize) //nolint:gosec // never negative
	}
	super, err := readSuperblock(image) // its block counts are exact as long as the file system isn't mounted
	if err != nil {
		return 0, 0
	}
	field := func(offset int) uint64 { return uint64(binary.LittleEndian.Uint32(super[offset:])) }
	all, free := field(blocksHigh)<<32|field(blocksLow), field(freeHigh)<<32|field(freeLow)
	taken, shift := all-free, 10+field(logBlockSize)
	return (taken - min(taken, field(overheadBlocks))) << shift, (free - min(free, ownReserve(all))) << shift
}

// used returns how many bytes of an image are in use, as df counts them, or 0 if it can't tell.
func used(image, at string) uint64 {
	bytes, _ := fullness(image, at)
	return bytes
}

// recount mounts an image for a moment. After resize2fs, the superblock lacks the file system's overhead until the kernel has counted it.
func (v *Volumes) recount(ctx context.Context, image string) {
	if top, err := v.open(ctx, image); err == nil { // otherwise, the overhead counts as used until the next mount
		_ = top.Close()
	}
}

// ownReserve returns how many of a file system's blocks ext4 keeps for itself, so that it can finish writes.
func ownReserve(blocks uint64) uint64 { return min(blocks/50, 4096) }

func readSuperblock(image string) (super [1024]byte, _ error) {
	file, err := os.Open(image)
	if err != nil {
		return super, err
	}
	defer file.Close()
	_, err = file.ReadAt(super[:], 1024)
	return super, err
}
