//go:build linux || windows

package pull

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/mezzo-cluster/mezzo/internal/image"
	"github.com/mezzo-cluster/mezzo/internal/image/unpack"
)

// layer makes sure that a layer is in the store, and that this pull may use it. Of the pulls that want it from the same place, one
// fetches it and the others wait. Pulls from other places don't wait: a hostile registry could send a well-known layer so slowly
// that nobody gets it.
func (p *puller) layer(found *source, digest string) error {
	blob, err := found.blob(digest)
	if err != nil {
		return err
	}
	// Only pulls of the same blob wait for each other. A hostile image could otherwise pass off a huge blob as this layer.
	lock, err := awaitOthers(image.StagingFolder(p.job.Folder, found.origin+" "+blob, digest))
	if err != nil {
		return err
	}
	defer lock.Close() //nolint:errcheck // it's only a lock, and closing nil is harmless
	if p.use(found, digest) {
		return nil // another pull has fetched it; the store removes the folder
	}
	fresh, err := p.freshLayer()
	if err != nil {
		return err
	}
	if err := p.unpack(found, digest, filepath.Join(fresh, image.Content)); err != nil {
		return err
	}
	if err := p.add(fresh, digest); err != nil {
		return err
	}
	return found.remember(image.LayerFolder(p.job.Folder, digest), digest)
}

// freshLayer creates a layer's folder in the pull's staging folder, with an empty folder for the content.
func (p *puller) freshLayer() (string, error) {
	fresh, err := os.MkdirTemp(p.job.Staging, "")
	if err != nil {
		return "", err
	}
	return fresh, os.Mkdir(filepath.Join(fresh, image.Content), 0o755)
}

// add moves an unpacked layer into the store, unless it has the layer, and keeps it there.
func (p *puller) add(fresh, digest string) error {
	text, err := json.Marshal(image.Layer{Digest: digest, Boot: p.job.Boot})
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(fresh, image.Description), text, 0o600); err != nil {
		return err
	}
	lock, err := image.Lock(fresh, false)
	if err != nil {
		return err
	}
	for {
		err := os.Rename(fresh, image.LayerFolder(p.job.Folder, digest))
		if err == nil {
			p.keep(lock)
			return nil
		}
		if !errors.Is(err, fs.ErrExist) && !isFile(image.LayerFolder(p.job.Folder, digest)) { // Windows only says that access is denied
			return errors.Join(err, lock.Close())
		}
		if p.hold(digest) {
			return lock.Close()
		}
	}
}

// awaitOthers waits until no other pull has locked a shared folder. The first pull to get there returns with the lock. Later ones return nil, so
// they don't wait for each other. Otherwise, a tenant could stall them by aborting pull after pull.
func awaitOthers(shared string) (*os.File, error) {
	if err := os.Mkdir(shared, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	lock, err := image.Lock(shared, true) // processes that die give up their locks
	if err == nil {
		if err = os.Mkdir(filepath.Join(shared, "taken"), 0o700); err == nil {
			return lock, nil
		}
		_ = lock.Close() // the store removes the folder
	}
	if errors.Is(err, fs.ErrExist) || errors.Is(err, fs.ErrNotExist) { // another pull was first, and the store may have cleaned up after it
		err = nil
	}
	return nil, err
}

// unpack unpacks a layer into an empty folder and checks its digest.
func (p *puller) unpack(found *source, digest, folder string) error {
	hash, err := v1.NewHash(digest)
	if err != nil {
		return err
	}
	if hash.Algorithm != "sha256" {
		return fmt.Errorf("its digest is of the type %q, and only sha256 is supported", hash.Algorithm)
	}
	layer, err := found.layer(digest)
	if err != nil {
		return err
	}
	content, err := found.open(layer, p.job.Memory, p.room)
	if err != nil {
		return err
	}
	defer content.Close() //nolint:errcheck // only read from
	var bounded io.Reader = content
	if found.remote {
		size, err := layer.Size()
		if err != nil {
			return err
		}
		bounded = unpack.Ratio(content, size)
	}
	sum := sha256.New()
	hashed := io.TeeReader(bounded, sum)
	if err := unpack.Layer(folder, hashed, p.room); err != nil {
		return err
	}
	// What follows the archive's end belongs to the digest, too.
	if _, err := io.Copy(io.Discard, hashed); err != nil {
		return err
	}
	if got := hex.EncodeToString(sum.Sum(nil)); got != hash.Hex {
		return fmt.Errorf("its content has the digest sha256:%s: the registry sent something else, or the image is damaged", got)
	}
	return nil
}
