//go:build linux

package local

import (
	"context"
	"crypto/rand"
	"errors"
	"os"
	"uuid"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
	"github.com/mezzo-cluster/mezzo/sdk"
)

// folderID is the extended attribute that holds the ID of a folder volume. Tasks can't see or change it.
const folderID = "trusted.mezzo.id"

var errMissing = sdk.Errorf(sdk.NotFound, "this machine has no such volume")

// idOf returns a volume's ID, or "" if it can't have one.
//
// The ID of an image is the UUID of its file system. So every image has an ID, even on a full disk, and keeps it when
// somebody copies the file to a new disk. A folder gets its ID in the first call to idOf.
func idOf(path string, info os.FileInfo) string {
	if !info.IsDir() {
		return imageID(path)
	}
	if attribute(path, folderID) == "" {
		var random uuid.UUID
		_, _ = rand.Read(random[:]) // it never fails
		if unix.Setxattr(path, folderID, []byte(random.String()), unix.XATTR_CREATE) == nil && atomicfile.SyncDir(path) != nil {
			_ = unix.Removexattr(path, folderID) // never reveal an ID that a power failure could lose
		}
	}
	return attribute(path, folderID)
}

func imageID(image string) string {
	const magic, id = 0x38, 0x68 // offsets in ext4's superblock
	super, err := readSuperblock(image)
	if err != nil || string(super[magic:magic+2]) != "\x53\xef" {
		return ""
	}
	return uuid.UUID(super[id : id+16]).String()
}

// renewID gives a copied image a new ID.
func renewID(ctx context.Context, image string) error {
	// Turn on metadata_csum_seed first. Without it, checksums depend on the UUID, so changing the UUID needs a full
	// file system check. Ignore the error, because a file system without checksums refuses the feature.
	_ = run(ctx, "tune2fs", "-O", "metadata_csum_seed", image)
	return run(ctx, "tune2fs", "-U", "random", image)
}

// find returns a volume's file info, or errMissing. If an ID is given, find also checks that the volume has that ID.
func find(path, wanted string) (os.FileInfo, error) {
	info, err := os.Stat(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, errMissing
	} else if err != nil {
		return nil, refusal(err)
	}
	if has := idOf(path, info); wanted != "" && has != wanted {
		return nil, sdk.Errorf(sdk.FailedPrecondition, "the volume of that name on this machine has the ID %q, not %.80q", has, wanted)
	}
	return info, nil
}

func refusal(err error) error {
	if err == nil || sdk.CodeOf(err) != sdk.Unknown {
		return err
	}
	return sdk.Errorf(sdk.FailedPrecondition, "%w", err)
}
