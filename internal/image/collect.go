package image

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/container/clusterimage"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// Watch removes what isn't needed: what earlier agents have left, old versions of images, and, when the disk is short of space,
// images that no container uses. It returns when ctx ends.
func (s *Store) Watch(ctx context.Context) {
	s.mu.Lock()
	all := slices.Collect(maps.Values(s.images))
	s.mu.Unlock()
	s.settleLater(all...)
	if slices.ContainsFunc(all, isProbe) {
		s.removeProbe()
	}
	var swept time.Time
	var left float64 // the free share of the disk after that sweep
	for {
		var err error
		free, _ := freeShare(s.config.Folder) // makeRoom reports the error
		switch {
		case time.Since(swept) >= time.Minute || free < min(s.config.Headroom, 0.9*left): // or the disk is filling up
			err = errors.Join(s.removeLayers(), s.makeRoom())
			swept = time.Now()
			left, _ = freeShare(s.config.Folder)
		case s.isPulling(): // stay ahead of it, or it would fill the disk and start again
			_ = s.makeRoom() // the next sweep reports the error
		}
		if err != nil {
			s.config.Log.Warn("could not remove unused images", "error", err)
		}
		if backoff.Sleep(ctx, time.Second) != nil {
			return
		}
	}
}

func (s *Store) isPulling() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.pulls) > 0
}

// makeRoom removes unused images until enough of the disk is free, beginning with the one that was used least recently.
func (s *Store) makeRoom() error {
	s.evicting.Lock()
	defer s.evicting.Unlock()
	for {
		free, err := freeShare(s.config.Folder)
		if err != nil || free >= s.config.Headroom {
			return err
		}
		removed, err := s.removeOldest(s.config.Keep)
		if err != nil || removed == "" {
			return err
		}
		s.evicted.Add(1)
		s.config.Log.Info("image removed to make room on the disk", "image", removed, "free", fmt.Sprintf("%.0f%%", free*100))
		if err := s.removeLayers(); err != nil {
			return err
		}
	}
}

// The store keeps at most this many images and layers, unless containers need more. Even tiny ones use memory. A layer counts once for
// each image that includes it.
const maxImages, maxLayers = 1000, 50_000

// hasPlace reports whether the store has room for an image, which replaces any image with the same key.
func (s *Store) hasPlace(key string, i *Image) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.images) > maxImages || len(s.images) == maxImages && s.images[key] == nil {
		return false // skip the loop: containers can keep any number of images in the store
	}
	layers := len(i.Layers)
	for k, other := range s.images {
		if k != key {
			layers += len(other.Layers)
		}
	}
	return layers <= maxLayers
}

// makePlace removes unused images until there is room for one more. Watch removes their layers.
func (s *Store) makePlace(key string, i *Image) error {
	if s.hasPlace(key, i) {
		return nil
	}
	return s.removeUnused(s.unused(s.config.Keep), func(string) bool { return !s.hasPlace(key, i) })
}

// Prune removes all images that no container uses, except those in keep and in the configuration.
func (s *Store) Prune(keep []string) error {
	err := s.removeUnused(s.unused(slices.Concat(keep, s.config.Keep)), func(name string) bool {
		s.config.Log.Info("image removed", "image", name)
		return true
	})
	if err != nil {
		return err
	}
	return s.removeLayers()
}

func isProbe(i *Image) bool { return i.Name == clusterimage.Probe }

// removeProbe removes the image of trial containers, unless one is running. Watch removes its layer.
func (s *Store) removeProbe() {
	probes := slices.DeleteFunc(s.unused(nil), func(u lastUse) bool { return !isProbe(u.Image) })
	if err := s.removeUnused(probes, func(string) bool { return true }); err != nil {
		s.config.Log.Warn("could not remove unused images", "error", err)
	}
}

// removeOldest removes the description of the unused image that was used least recently, and returns its name, or "" if there is
// none.
func (s *Store) removeOldest(keep []string) (removed string, err error) {
	err = s.removeUnused(s.unused(keep), func(name string) bool { removed = name; return false })
	return removed, err
}

// removeUnused removes the descriptions of the given images, in order. After each, it calls more with the image's name,
// and stops if that returns false.
func (s *Store) removeUnused(images []lastUse, more func(name string) bool) error {
	for _, u := range images {
		if removed, err := s.removeDescription(u); err != nil || removed && !more(u.Name) {
			return err
		}
	}
	return nil
}

// removeDescription removes an image's description, unless it has been used, replaced or removed meanwhile.
func (s *Store) removeDescription(u lastUse) (removed bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.images[u.key] != u.Image {
		return false, nil
	}
	if err := os.Remove(s.description(u.key)); err != nil {
		return false, err
	}
	delete(s.images, u.key)
	return true, nil
}

// removeLayers removes the layers that nobody needs, everything else that was discarded, and what interrupted pulls have left.
func (s *Store) removeLayers() error {
	return errors.Join(s.discardLayers(), s.empty(removedFolder), s.empty(stagingFolder))
}

// discardLayers discards the layers that no image, container or pull needs. There can be many, so it doesn't hold mu during disk
// operations.
func (s *Store) discardLayers() error {
	s.collecting.Lock()
	defer s.collecting.Unlock()
	s.mu.Lock()
	images := slices.Concat(slices.Collect(maps.Values(s.images)), slices.Concat(slices.Collect(maps.Values(s.users))...))
	s.delivered = []*Image{}
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.delivered = nil
	}()
	needed := map[string]bool{}
	s.addLayers(needed, images)
	root := filepath.Join(s.config.Folder, layersFolder)
	entries, err := os.ReadDir(root)
	if err != nil {
		return err
	}
	for _, e := range entries {
		folder := filepath.Join(root, e.Name())
		if needed[folder] {
			continue
		}
		unlock, idle := s.lockLayer(folder)
		if !idle {
			continue // a pull needs it
		}
		// A pull may have finished in the meantime. If so, it delivered its image before it unlocked the layers.
		s.mu.Lock()
		images, s.delivered = s.delivered, []*Image{}
		s.mu.Unlock()
		if s.addLayers(needed, images); !needed[folder] {
			err = s.discard(folder)
		}
		unlock()
		if err != nil {
			return err
		}
	}
	return nil
}

// addLayers adds the folders of the images' layers to a set.
func (s *Store) addLayers(set map[string]bool, images []*Image) {
	for _, i := range images {
		for _, digest := range i.Layers {
			set[LayerFolder(s.config.Folder, digest)] = true
		}
	}
}

// lastUse says when an image was last used.
type lastUse struct {
	*Image
	key string
	at  time.Time
}

// keptPerName is how many descriptions a name in keep protects, besides the one for the agent's own credentials. A tenant can make up any
// number of credentials.
const keptPerName = 10

// unused returns the images that may be removed, least recently used first. Each set of credentials has its own description of an
// image. A running container protects only one of those: the most recently used one that isn't protected yet. A name in keep protects
// the next few. There can be many images, so unused doesn't hold mu during disk operations.
func (s *Store) unused(keep []string) []lastUse {
	s.mu.Lock()
	images, inUse := maps.Clone(s.images), slices.Concat(slices.Collect(maps.Values(s.users))...)
	s.mu.Unlock()
	type named struct{ name, digest string }
	uses := map[named]int{}
	for _, i := range inUse {
		uses[named{i.Name, i.Digest}]++
	}
	kept := map[string]int{}
	for _, name := range keep {
		kept[name] = keptPerName
		delete(images, Request{Name: name}.key())
	}
	var all, free []lastUse
	for key, i := range images {
		if info, err := os.Stat(s.description(key)); err == nil {
			all = append(all, lastUse{i, key, info.ModTime()})
		}
	}
	slices.SortFunc(all, func(a, b lastUse) int { return b.at.Compare(a.at) })
	for _, u := range all {
		if use := (named{u.Name, u.Digest}); uses[use] > 0 {
			uses[use]--
		} else if kept[u.Name] > 0 {
			kept[u.Name]--
		} else if uses[named{"", u.Digest}] == 0 { // earlier releases recorded no names
			free = append(free, u)
		}
	}
	slices.Reverse(free)
	return free
}
