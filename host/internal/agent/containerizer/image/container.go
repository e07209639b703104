package image

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher/memory"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/trash"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// CopyJob is what the agent sends to mezzo-fetch to have the layers of an image copied into one folder.
type CopyJob struct {
	From   []string // the layers' folders, lowest first
	To     string   // an existing folder
	Memory memory.Limit
}

// Mount makes a container's own view of an image, which it sees at destination, and returns the mount that it needs. Nothing is mounted
// yet. A container can mount several images, at different destinations. If overlayfs can't be used, Mount calls copyLayers, which must run
// the job in a separate process.
func (s *Store) Mount(container, destination string, i *Image, copyLayers func(CopyJob) error) (isolator.Mount, error) {
	if runtime.GOOS == "windows" {
		return s.archives(destination, i), nil
	}
	own := filepath.Join(s.config.Folder, containersFolder, container, shortName(destination))
	if err := os.MkdirAll(own, 0o700); err != nil {
		return isolator.Mount{}, fmt.Errorf("make the container's files: %w", err)
	}
	overlay, err := s.usesOverlay(own)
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
	return isolator.Mount{Destination: destination, Type: "overlay", Source: "overlay", Options: s.overlayOptions(from, own)}, nil
}

// archives returns the mount of an image for Windows. Only the isolator that starts the container can unpack its layers.
func (s *Store) archives(destination string, i *Image) isolator.Mount {
	m := isolator.Mount{Destination: destination, Type: isolator.WindowsLayers, Source: i.OSVersion}
	for _, digest := range i.Layers {
		m.Options = append(m.Options, filepath.Join(LayerFolder(s.config.Folder, digest), Content, Archive))
	}
	return m
}

// overlayOptions returns the mount options for layers (lowest first) and a container's own folder. They may be too long for mount(2); see
// internal/kernel. workdir comes last, so that the mount fails if the kernel truncates the options. Otherwise, a truncated path could become
// a layer.
//
// With volatile, Linux ignores fsync. Without it, the unmount waits until all tasks' files have reached the disk. Nothing is lost: fsync only
// matters if the machine crashes, and no container's files survive a reboot.
func (s *Store) overlayOptions(layers []string, own string) []string {
	down := slices.Clone(layers)
	slices.Reverse(down)
	options := []string{"nodev"}
	if !s.config.Fsync {
		options = append(options, "volatile")
	}
	return append(options, "upperdir="+filepath.Join(own, "upper"), "lowerdir="+strings.Join(down, ":"), "workdir="+filepath.Join(own, "work"))
}

// HasFiles reports whether Remove has files to remove.
func (s *Store) HasFiles(container string) bool {
	_, err := os.Lstat(filepath.Join(s.config.Folder, containersFolder, container))
	return !errors.Is(err, fs.ErrNotExist)
}

// Remove removes what a container has written to its images. They may be removed from then on.
func (s *Store) Remove(container string) error {
	root := filepath.Join(s.config.Folder, containersFolder)
	if s.HasFiles(container) {
		if err := trash.Remove(root, filepath.Join(root, container)); err != nil {
			s.config.Counts.Unremovable.Add(1)
			return fmt.Errorf("remove the container's files: %w", err)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.users, container)
	return nil
}
