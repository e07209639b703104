// Package volume is the contract of volume plugins, which mount storage such as network disks on an agent's machine. The
// agent then mounts it into containers.
//
// It imports only the standard library. Start a plugin with serve.Volume.
package volume

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"strings"
)

// Driver mounts volumes. Calls for the same volume never overlap; others can come at the same time. Recover is the first
// call.
//
// A driver can be killed at any time. Name everything that you create on the machine after the agent's instance and the
// volume, so that the next process finds it.
type Driver interface {
	// Mount mounts a volume and returns its path. The agent calls it for every container. If the volume is mounted, Mount does
	// nothing and returns the same path.
	Mount(ctx context.Context, r MountRequest) (Mounted, error)
	// Unmount is called when no container uses the volume anymore, no matter how many times Mount was called. It's also
	// called after a failed Mount. It returns nil if the volume isn't mounted. It keeps the volume's contents.
	Unmount(ctx context.Context, r UnmountRequest) error
	// Recover returns volumes that are mounted for this agent but aren't in r.Volumes. It doesn't unmount them: the agent calls
	// Unmount. If the names take more than 15 MiB, r.Volumes leaves out the longest, so don't clean up anything just because it isn't listed.
	Recover(ctx context.Context, r RecoverRequest) (unused []string, err error)
}

// Provisioner is a Driver that also supplies the disks of resource providers. The agent mounts them with Mount, under an instance
// name of their own, and doesn't call Recover for that name.
//
// After an error with the code Unavailable, the agent repeats CreateDisk and DeleteDisk. After others, the operation fails.
type Provisioner interface {
	// ListStorage returns the space for new disks, and existing disks to offer.
	ListStorage(ctx context.Context, r ListStorageRequest) (Storage, error)
	// CreateDisk creates a disk. If there is one with that name, it returns that one.
	CreateDisk(ctx context.Context, r CreateDiskRequest) (Disk, error)
	// DeleteDisk deletes a disk that isn't mounted. It returns nil if there is no such disk.
	DeleteDisk(ctx context.Context, r DeleteDiskRequest) error
}

// Manager is a Driver that keeps its volumes on the agent's machine, and lets users list, grow and delete them with `mezzo volumes local`.
// Calls for the same volume never overlap with each other, or with Mount and Unmount.
type Manager interface {
	// ListVolumes returns all volumes, whether they are mounted or not.
	ListVolumes(ctx context.Context, r ListVolumesRequest) ([]Info, error)
	// GrowVolume gives a volume a new size, and keeps its contents. It returns nil if the volume has that size. It fails with
	// FailedPrecondition if the volume is larger, and with NotFound if there is none.
	GrowVolume(ctx context.Context, r GrowVolumeRequest) error
	// DeleteVolume deletes a volume and its contents. It returns nil if there is no such volume. It fails with FailedPrecondition if
	// the volume is mounted.
	DeleteVolume(ctx context.Context, r DeleteVolumeRequest) error
}

// Copier is a Manager whose volumes can be backed up and moved between machines. It gives its volumes IDs, and checks the IDs in all
// requests, also in Mount and DeleteVolume.
//
// These calls can overlap with any others, also for the same volume. They fail with NotFound if there is no such volume, and with
// FailedPrecondition if it has another ID or the new name is taken. A new volume is whole or absent, also after a crash. When ctx ends,
// the work must stop and leave nothing behind.
type Copier interface {
	Manager
	// SnapshotVolume makes a new volume with the contents that another has at one moment. It may block the volume's writers meanwhile, but
	// they must continue even if the plugin is killed.
	SnapshotVolume(ctx context.Context, r SnapshotVolumeRequest) (Snapshot, error)
	// RenameVolume renames a volume that isn't mounted, and keeps its ID. It returns nil if the new name has that ID already.
	RenameVolume(ctx context.Context, r RenameVolumeRequest) error
	// ExportVolume writes a volume's files as a tar archive. The same files always give the same bytes.
	ExportVolume(ctx context.Context, r ExportVolumeRequest, archive io.Writer) error
	// ImportVolume makes a new volume from a tar archive, which may be compressed with gzip. Any tenant can have written it.
	ImportVolume(ctx context.Context, t Target, archive io.Reader) (Imported, error)
}

// Digester is a Copier that can describe a volume's files, so that a copy can be compared with its source.
type Digester interface {
	// DigestVolume returns a text that is equal for two volumes only if their files are, with owners, modes, times, links and
	// attributes. It has the form FORMAT;ASPECT=VALUE;ASPECT=VALUE... Users store it, so a format's definition must never change.
	DigestVolume(ctx context.Context, r DigestVolumeRequest) (string, error)
}

// Repacker is a Copier that can make a volume smaller.
type Repacker interface {
	// RepackVolume replaces a volume that isn't mounted by a copy of another size, and returns the copy's ID. If it fails, the
	// volume stays as it was.
	RepackVolume(ctx context.Context, r RepackVolumeRequest) (id string, err error)
}

// Validate returns an error if an agent wouldn't offer the disk.
func (d Disk) Validate() error {
	const maxMetadata = 4096 // as in CSI
	size := 0
	for key, value := range d.Metadata {
		size += len(key) + len(value) + 8
	}
	if d.ID == "" || len(d.ID) > maxName || size > maxMetadata {
		return fmt.Errorf("invalid disk %.80q: its ID must have 1 to %d bytes, and its metadata at most %d", d.ID, maxName, maxMetadata)
	}
	return nil
}

const maxName = 255

// CheckName returns an error if a volume's name isn't safe as a file name.
func CheckName(name string) error {
	if name == "" || name == "." || name == ".." || len(name) > maxName || strings.ContainsAny(name, "/\\\x00") {
		return fmt.Errorf("invalid volume name %.80q: it must be usable as a file name", name)
	}
	return nil
}

// Validate returns an error if an agent wouldn't use the answer.
func (m Mounted) Validate() error {
	if !filepath.IsAbs(m.Path) || filepath.Clean(m.Path) != m.Path || m.Path == "/" {
		return fmt.Errorf("invalid path %.80q: it must be absolute, without . or .., and not the root", m.Path)
	}
	return nil
}
