package image

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/time/rate"

	"github.com/mezzo-cluster/mezzo/internal/container/clusterimage"
	"github.com/mezzo-cluster/mezzo/internal/encoding/jsonhead"
	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
	"github.com/mezzo-cluster/mezzo/internal/sys/memory"
	"github.com/mezzo-cluster/mezzo/internal/sys/trash"
)

// Config configures a store.
type Config struct {
	// Folder is an absolute path. Only root may enter it: otherwise users of the machine could run the set-user-ID programs of
	// images.
	Folder string
	// Boot is the machine's boot ID.
	Boot    string
	Sources Sources
	// Backend is "overlay" or "copy". If it's empty, the store uses overlay if the folder's file system supports that.
	Backend string
	// Fsync makes overlays honor fsync.
	Fsync bool
	// Headroom is the share of the disk that should be free. If less is, images that no container uses are removed, those that
	// were used least recently first.
	Headroom float64
	// Keep names images that are never removed. For images that tasks pull with their own credentials, keptPerName limits this.
	Keep []string
	// Pull fetches an image in a separate process. It keeps the image's layers in the store until deliver has returned.
	Pull func(ctx context.Context, job Job, progress func(string), deliver func(*Image) error) error
	Log  *slog.Logger
	// Pulled, if set, is called after each pull that succeeds.
	Pulled func(took time.Duration)
	// Env is the environment of credential helpers; nil for this process's own.
	Env []string
}

// Request says which image a container needs.
type Request struct {
	Name         string
	Appc         *Appc  // see Job
	DockerConfig string // the task's own credentials; see Job
	Refresh      bool   // ask the registry whether there is a newer one
	Brief        bool   // the configuration isn't needed, so Cached doesn't read it
	digest       string // of the cached image whose description is renewed; see Renewal
	// Pin is the digest that the image or its index must have, if any. With ByDigest, the tag needn't mean that image anymore.
	Pin      string
	ByDigest bool
	// LookUp only asks the registry for the image's digests. The store stays as it is.
	LookUp bool
	// Memory is how much memory the pull may use. Only requests with the same limit share a pull, because a pull can outlive the request that
	// started it.
	Memory memory.Limit
}

// key identifies the images that a request may use. An image that was pulled with a task's credentials is only for tasks that
// have them. A request can be as large as a megabyte, so call key before you lock the store.
func (r Request) key() string {
	if clusterimage.Is(r.Name) { // the image stays usable when schedulers come and go
		access := clusterimage.Parse(r.DockerConfig)
		access.Schedulers = nil
		r.DockerConfig = access.String()
	}
	escape := strings.NewReplacer("\x00", "\x010", "\x01", "\x011").Replace // or one part could pose as the next
	text := escape(r.Name) + "\x00" + escape(r.DockerConfig)
	if r.Appc != nil {
		text += "\x00" + escape(r.Appc.ID)
		for _, l := range AppcLabels() { // a request can have thousands of others
			text += "\x00" + escape(r.Appc.Labels[l.Name])
		}
	}
	if r.Pin != "" {
		text += "\x00" + escape(r.Pin)
	}
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])
}

// Store keeps images. Its methods are safe for concurrent use. Everything in its folder is complete, or removed when it's
// opened again.
type Store struct {
	config     Config
	syncDisk   func(folder string) error
	lockLayer  func(folder string) (unlock func(), idle bool)
	decode     func(text []byte, into any) error
	removed    atomic.Int64   // counts the discarded folders
	collecting sync.Mutex     // held by discardLayers
	evicted    atomic.Int64   // counts the images that were removed for lack of disk space
	evicting   sync.Mutex     // held while they are removed, so that the next holder finds their space free
	helperLog  rate.Sometimes // any task can make a broken credential helper run

	choosing        sync.Mutex // held by usesOverlay
	chosen, overlay bool
	mapped          mappedOverlays
	mountPoints     string // see makeMountPoints

	mu     sync.Mutex
	images map[string]*Image // by the request's key; their configurations stay on the disk
	pulls  map[pullKey]*pull
	users  map[string][]*Image // by container
	// postponed says until when outdated descriptions are used as they are, by the request's key.
	postponed map[string]time.Time
	// delivered holds the images that were added since discardLayers last checked. It's nil unless discardLayers is running.
	delivered []*Image
	// unsettled holds the digests of the layers that are queued for settle. It's nil unless settleLater's goroutine is running.
	unsettled map[string]bool

	group, settling sync.WaitGroup
}

// New opens a store, or makes one. Call Recover before anything else.
func New(c Config) (*Store, error) {
	s := &Store{
		config: c, syncDisk: syncDisk, lockLayer: tryLock, decode: json.Unmarshal, helperLog: rate.Sometimes{First: 10, Interval: 10 * time.Second},
		images: map[string]*Image{}, pulls: map[pullKey]*pull{}, users: map[string][]*Image{},
		postponed: map[string]time.Time{},
	}
	for _, name := range []string{"", layersFolder, stagingFolder, imagesFolder, containersFolder, removedFolder} {
		if err := os.MkdirAll(filepath.Join(c.Folder, name), 0o700); err != nil {
			return nil, fmt.Errorf("make the folder for images: %w", err)
		}
	}
	if err := os.Chmod(c.Folder, 0o700); err != nil {
		return nil, fmt.Errorf("make the folder for images: %w", err)
	}
	if _, err := s.usesOverlay(filepath.Join(c.Folder, stagingFolder)); err != nil && !errors.Is(err, syscall.ENOSPC) {
		return nil, err
	}
	if runtime.GOOS == "linux" {
		s.mountPoints = makeMountPoints(c.Folder)
	}
	if err := s.dropDamaged(); err != nil {
		return nil, fmt.Errorf("look for damaged layers: %w", err)
	}
	return s, s.load()
}

// usesOverlay reports whether containers get overlays. Until it knows, it tries one in a folder. A full disk decides nothing: any task
// can fill it, and must not make the agent fail to start, or copy all images from then on.
func (s *Store) usesOverlay(folder string) (bool, error) {
	s.choosing.Lock()
	defer s.choosing.Unlock()
	if s.chosen || s.config.Backend == "copy" || runtime.GOOS == "windows" {
		return s.overlay, nil
	}
	err := TryOverlay(folder)
	switch {
	case err == nil:
	case errors.Is(err, syscall.ENOSPC):
		return false, fmt.Errorf("try overlayfs: %w", err)
	case s.config.Backend == "overlay":
		return false, fmt.Errorf("use the images backend overlay in %s: %w (use \"copy\", or another file system)", s.config.Folder, err)
	default:
		s.config.Log.Warn("overlayfs doesn't work, so each container gets its own copy of its image, which takes time and disk space",
			"folder", s.config.Folder, "error", err)
	}
	s.chosen, s.overlay = true, err == nil
	return s.overlay, nil
}

// load reads the descriptions of all images. It removes those that can't be read or lack a layer: they are pulled again. It skips their
// configurations, because decoding large ones could delay the agent's restart by seconds.
func (s *Store) load() error {
	folder := filepath.Join(s.config.Folder, imagesFolder)
	entries, err := os.ReadDir(folder)
	if err != nil {
		return fmt.Errorf("read images: %w", err)
	}
	layers, err := s.listLayers()
	if err != nil {
		return fmt.Errorf("read layers: %w", err)
	}
	missing := func(digest string) bool { return !layers[shortName(digest)] }
	for _, e := range entries {
		name := filepath.Join(folder, e.Name())
		image := &Image{}
		_, err := jsonhead.Read(name, map[string]any{"name": &image.Name, "digest": &image.Digest, "layers": &image.Layers})
		switch {
		case err != nil:
		case filepath.Ext(name) != ".json":
			err = errors.New("it was being written when the agent ended")
		case len(image.Layers) == 0 || slices.ContainsFunc(image.Layers, missing):
			err = errors.New("it lacks layers")
		}
		if err != nil {
			s.config.Log.Warn("removed the description of an image that can't be used", "file", name, "error", err)
			if err := os.Remove(name); err != nil {
				return fmt.Errorf("remove an image: %w", err)
			}
			continue
		}
		s.images[strings.TrimSuffix(e.Name(), ".json")] = image
	}
	return nil
}

// listLayers returns the names of all layers' folders. That's much faster than looking up each one.
func (s *Store) listLayers() (map[string]bool, error) {
	entries, err := os.ReadDir(filepath.Join(s.config.Folder, layersFolder))
	names := make(map[string]bool, len(entries))
	for _, e := range entries {
		names[e.Name()] = true
	}
	return names, err
}

func (s *Store) complete(i *Image) bool {
	return len(i.Layers) > 0 && !slices.ContainsFunc(i.Layers, func(digest string) bool {
		_, err := os.Stat(LayerFolder(s.config.Folder, digest))
		return err != nil
	})
}

// Cached returns the image for a container if it needn't be pulled, or else nil.
func (s *Store) Cached(container string, r Request) *Image {
	if r.LookUp || r.Refresh && r.Pin == "" {
		return nil
	}
	key := r.key()
	if r.Pin != "" {
		s.adoptTagged(r, key)
	}
	if r.Brief {
		return s.useBrief(container, key)
	}
	found := &Image{}
	text, layers := s.readAndUse(container, key)
	if text == nil || s.decode(text, found) != nil || r.digest != "" && found.outdated() {
		return nil // a pull writes it again
	}
	if found.Untagged && !r.ByDigest {
		return nil
	}
	found.Layers = layers // containers keep the list, so they share it
	return found
}

// useBrief marks an image as used by a container and returns it without its configuration, or nil if it isn't cached.
func (s *Store) useBrief(container, key string) *Image {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.images[key] != nil {
		s.use(container, key)
	}
	return s.images[key]
}

// readAndUse marks an image as used by a container and returns its description and layers, or nil if it isn't cached. Decoding can take
// milliseconds, so that's left to the caller.
func (s *Store) readAndUse(container, key string) (text []byte, layers []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.images[key] == nil {
		return nil, nil
	}
	text, err := os.ReadFile(s.description(key))
	if err != nil {
		return nil, nil
	}
	s.use(container, key)
	return text, s.images[key].Layers
}

// use keeps an image until the container is removed. The caller holds mu.
func (s *Store) use(container, key string) {
	s.images[key] = s.images[key].Brief() // the new pointer tells removeDescription that the image was used
	s.users[container] = append(s.users[container], s.images[key])
	now := time.Now()
	_ = os.Chtimes(s.description(key), now, now) // it only decides which images are removed first
}

func (s *Store) description(key string) string {
	return filepath.Join(s.config.Folder, imagesFolder, key+".json")
}

// save stores the description of an image under a request's key.
func (s *Store) save(key string, i *Image) error {
	i.Version = descriptionVersion
	b, err := json.Marshal(i)
	if err != nil {
		return err
	}
	return atomicfile.WriteUnsynced(s.description(key), b)
}

// Close waits until pulls have ended. Nobody may wait for one any more.
func (s *Store) Close() { s.group.Wait() }

// discard moves a folder into removedFolder. Deleting it can take a long time, so that's left to empty.
func (s *Store) discard(folder string) error {
	name := fmt.Sprintf("%d-%d", time.Now().UnixNano(), s.removed.Add(1))
	return os.Rename(folder, filepath.Join(s.config.Folder, removedFolder, name))
}

// empty removes everything in one of the store's folders, except what is locked.
func (s *Store) empty(folder string) error {
	root := filepath.Join(s.config.Folder, folder)
	entries, errs := os.ReadDir(root)
	for _, e := range entries {
		name := filepath.Join(root, e.Name())
		unlock, idle := tryLock(name)
		if !idle {
			continue // a pull is writing there
		}
		errs = errors.Join(errs, trash.Remove(root, name))
		unlock()
	}
	return errs
}
