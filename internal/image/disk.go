package image

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/mezzo-cluster/mezzo/internal/encoding/jsonfile"
)

// syncedName marks a layer whose content has reached the disk. Waiting for that would slow down every pull, so a layer may be
// used before. If the machine dies first, the layer may be damaged and is pulled again.
const syncedName = "synced"

// settleLater marks the images' layers as synced in the background. A single goroutine handles all images, because waiting for the disk
// ties up a thread, possibly for minutes, and a Go program crashes at 10,000 threads.
func (s *Store) settleLater(images ...*Image) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unsettled == nil {
		s.unsettled = map[string]bool{}
		s.settling.Go(func() {
			for layers := s.takeUnsettled(); layers != nil; layers = s.takeUnsettled() {
				s.settle(layers)
			}
		})
	}
	for _, i := range images {
		for _, digest := range i.Layers {
			s.unsettled[digest] = true
		}
	}
}

// takeUnsettled removes and returns the layers that are queued for settle. If it returns nil, the calling goroutine must exit.
func (s *Store) takeUnsettled() (layers map[string]bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.unsettled) == 0 {
		s.unsettled = nil
		return nil
	}
	layers, s.unsettled = s.unsettled, map[string]bool{}
	return layers
}

// settle waits until the layers' content is on disk, and then marks them as synced.
func (s *Store) settle(layers map[string]bool) {
	var fresh []string
	for digest := range layers {
		mark := filepath.Join(LayerFolder(s.config.Folder, digest), syncedName)
		if _, err := os.Stat(mark); errors.Is(err, fs.ErrNotExist) {
			fresh = append(fresh, mark)
		}
	}
	if len(fresh) == 0 {
		return
	}
	err := s.syncDisk(s.config.Folder)
	for _, mark := range fresh {
		if err == nil {
			err = os.WriteFile(mark, nil, 0o600)
		}
		if errors.Is(err, fs.ErrNotExist) {
			err = nil // the layer was removed meanwhile
		}
	}
	if err != nil {
		s.config.Log.Warn("images may have to be pulled again after the machine restarts", "error", err)
	}
}

// checkedName is the file in which dropDamaged records the boot ID when it finishes.
const checkedName = "checked"

// dropDamaged removes the layers that may not have reached the disk before the machine's last restart. It does so once per boot, because
// a tenant can leave enough layers to slow down every restart.
func (s *Store) dropDamaged() error {
	checked := filepath.Join(s.config.Folder, checkedName)
	if boot, err := os.ReadFile(checked); err == nil && string(boot) == s.config.Boot {
		return nil
	}
	root := filepath.Join(s.config.Folder, layersFolder)
	entries, err := os.ReadDir(root)
	if err != nil {
		return err
	}
	for _, e := range entries {
		folder := filepath.Join(root, e.Name())
		if _, err := os.Stat(filepath.Join(folder, syncedName)); err == nil {
			continue
		}
		var l Layer
		err := jsonfile.Read(filepath.Join(folder, Description), &l)
		if err == nil && l.Boot == s.config.Boot {
			continue
		}
		s.config.Log.Warn("removed a layer that may not have reached the disk before the machine restarted", "layer", l.Digest)
		if err := s.discard(folder); err != nil {
			return err
		}
	}
	_ = os.WriteFile(checked, []byte(s.config.Boot), 0o600) // if the disk is full, the next agent checks again
	return nil
}
