package image

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/sys/memory"
	"github.com/mezzo-cluster/mezzo/internal/sys/trash"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// CopyJob tells mezzo-fetch to copy an image's layers into one folder.
type CopyJob struct {
	From   []string // the layers' folders, lowest first
	To     string   // an existing folder
	Memory memory.Limit
}

// Mount prepares a container's private view of an image, and returns the mount that puts the view at destination.
// Nothing is mounted yet. A container can mount several images, at different destinations. If overlayfs can't be used,
// Mount calls copyLayers, which must run the CopyJob in a separate process.
func (s *Store) Mount(container, destination string, i *Image, copyLayers func(CopyJob) error) (isolator.Mount, error) {
	return s.mount(container, destination, i, copyLayers, s.usesOverlay)
}

// MountMapped is like Mount, for a container with a user namespace. Such a container sees the image through an ID-mapped mount.
func (s *Store) MountMapped(container, destination string, i *Image, copyLayers func(CopyJob) error) (isolator.Mount, error) {
	return s.mount(container, destination, i, copyLayers, s.usesMappedOverlay)
}

func (s *Store) mount(container, destination string, i *Image, copyLayers func(CopyJob) error,
	usesOverlay func(folder string) (bool, error),
) (isolator.Mount, error) {
	own, err := s.newView(container, destination, i)
	if err != nil {
		return isolator.Mount{}, fmt.Errorf("make the container's files: %w", err)
	}
	if runtime.GOOS == "windows" {
		return s.archives(destination, i), nil
	}
	overlay, err := usesOverlay(own)
	if err != nil {
		return isolator.Mount{}, err
	}
	var from []string
	for _, digest := range i.Layers {
		from = append(from, filepath.Join(LayerFolder(s.config.Folder, digest), Content))
	}
	if !overlay {
		root := filepath.Join(own, "root")
		if err = os.Mkdir(root, 0o755); err == nil {
			err = copyLayers(CopyJob{From: from, To: root})
		}
		if IsDiskFull(err) {
			_ = trash.Remove(own, root) // if this fails, Store.Remove deletes the copy later
		}
		if err != nil {
			return isolator.Mount{}, fmt.Errorf("copy the image for the container: %w", err)
		}
		return isolator.Mount{Destination: destination, Type: "bind", Source: root, Options: []string{"nodev"}}, nil
	}
	for _, name := range []string{"upper", "work"} {
		if err := os.Mkdir(filepath.Join(own, name), 0o755); err != nil {
			return isolator.Mount{}, fmt.Errorf("make the container's files: %w", err)
		}
	}
	if destination == "/" && s.mountPoints != "" && len(from) < maxOverlayLayers {
		from = slices.Insert(from, 0, s.mountPoints)
	}
	return isolator.Mount{Destination: destination, Type: "overlay", Source: "overlay", Options: s.overlayOptions(from, own)}, nil
}

// maxOverlayLayers is the kernel's limit. An image with that many layers gets no layer with mount points.
const maxOverlayLayers = 500

// makeMountPoints makes a layer with the folders that containers usually get mounts on, and returns its path. The layer goes below all
// others, so the image's own files win. Without it, each container makes the folders that its image lacks. An error leaves the path empty.
func makeMountPoints(store string) string {
	layer := filepath.Join(store, "mountpoints")
	for _, name := range []string{"", "dev", "proc", "sys", "mnt", "mnt/mesos", "mnt/mesos/sandbox"} {
		folder := filepath.Join(layer, name)
		if errors.Join(os.MkdirAll(folder, 0o755), os.Chmod(folder, 0o755)) != nil { //nolint:gosec // for every user in a container
			return ""
		}
	}
	return layer
}

// newView makes the folder for a container's view of an image. It discards the leftovers of an interrupted attempt.
func (s *Store) newView(container, destination string, i *Image) (folder string, err error) {
	folder = filepath.Join(s.config.Folder, containersFolder, container, shortName(destination))
	if err := s.discard(folder); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	text, err := json.Marshal(i.Brief())
	if err == nil {
		err = os.MkdirAll(folder, 0o700)
	}
	if err != nil {
		return "", err
	}
	return folder, os.WriteFile(filepath.Join(folder, usedName), text, 0o600)
}

// usedName is the file that records which image a container's mount uses. It needs no fsync, because no container survives a reboot.
const usedName = "image.json"

// Hold keeps images from being evicted until the container is removed. Recover does the same for the images named in
// the container's image.json files, so call Hold for a container that lacks those files.
func (s *Store) Hold(container string, images ...*Image) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.users[container] = append(s.users[container], images...)
}

// Recover protects the images of known containers from eviction, and deletes other containers' files. If it fails, don't remove any images.
func (s *Store) Recover(known func(container string) bool) error {
	root := filepath.Join(s.config.Folder, containersFolder)
	entries, err := os.ReadDir(root)
	for _, e := range entries {
		if known(e.Name()) {
			err = errors.Join(err, s.holdViews(e.Name()))
		} else if err := s.discard(filepath.Join(root, e.Name())); err != nil {
			s.config.Log.Warn("files of earlier containers' images not removed", "error", err)
		}
	}
	if err != nil {
		return fmt.Errorf("find the images that containers use: %w", err)
	}
	return nil
}

func (s *Store) holdViews(container string) error {
	folder := filepath.Join(s.config.Folder, containersFolder, container)
	views, err := os.ReadDir(folder)
	for _, view := range views {
		text, err := os.ReadFile(filepath.Join(folder, view.Name(), usedName))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if used := (&Image{}); json.Unmarshal(text, used) == nil { // an incomplete file means that the view was never finished, so skip it
			s.Hold(container, used)
		}
	}
	return err
}

// archives returns a Windows mount that lists an image's layer archives. Only the isolator that starts the container can unpack them.
func (s *Store) archives(destination string, i *Image) isolator.Mount {
	m := isolator.Mount{Destination: destination, Type: isolator.WindowsLayers, Source: i.OSVersion}
	for _, digest := range i.Layers {
		m.Options = append(m.Options, filepath.Join(LayerFolder(s.config.Folder, digest), Content, Archive))
	}
	return m
}

// overlayOptions returns the mount options for layers (lowest first) and a container's own folder. The options may be
// too long for mount(2); see plugins/internal/overlay. The workdir option comes last, so that the mount fails if the
// kernel truncates the options. Otherwise, a truncated path could become a layer.
//
// The volatile option makes Linux ignore fsync. Without it, the unmount would wait until all tasks' files have reached
// the disk. The option is safe: fsync only matters if the machine crashes, and no container's files survive a reboot.
func (s *Store) overlayOptions(layers []string, own string) []string {
	down := slices.Clone(layers)
	slices.Reverse(down)
	options := []string{"nodev"}
	if !s.config.Fsync {
		options = append(options, "volatile")
	}
	return append(options, "upperdir="+filepath.Join(own, "upper"), "lowerdir="+strings.Join(down, ":"), "workdir="+filepath.Join(own, "work"))
}

// Remove deletes what a container has written to its images. From then on, the images may be evicted.
func (s *Store) Remove(container string) error {
	root := filepath.Join(s.config.Folder, containersFolder)
	own := filepath.Join(root, container)
	if _, err := os.Lstat(own); !errors.Is(err, fs.ErrNotExist) {
		if err := trash.Remove(root, own); err != nil {
			return fmt.Errorf("remove the container's files: %w", err)
		}
	}
	s.mu.Lock()
	usedProbe := slices.ContainsFunc(s.users[container], isProbe)
	delete(s.users, container)
	s.mu.Unlock()
	if usedProbe {
		s.removeProbe()
	}
	return nil
}
