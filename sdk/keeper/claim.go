package keeper

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// Keeper implements the isolator methods that don't depend on how it starts containers. It's safe for concurrent use.
type Keeper struct {
	dir      string
	children sync.Map // the IDs of the holders that this process has yet to reap, by folder
}

// New returns a keeper that stores its files in dataDir, the plugin's data folder.
func New(dataDir string) *Keeper { return &Keeper{dir: filepath.Join(dataDir, "containers")} }

// folder is the path of a container's folder. Every process of the plugin can work with it.
type folder string

func (f folder) path(name string) string { return filepath.Join(string(f), name) }

func (f folder) has(name string) bool {
	_, err := os.Lstat(f.path(name))
	return err == nil
}

// folder returns the container's folder, which may not exist.
func (k *Keeper) folder(c isolator.Container) (folder, error) {
	for _, name := range []string{c.Instance, c.ID} {
		if name == "." || !filepath.IsLocal(name) || filepath.Base(name) != name {
			return "", sdk.Errorf(sdk.InvalidArgument, "%q isn't a valid name of an agent or a container", name)
		}
	}
	return folder(filepath.Join(k.dir, c.Instance, c.ID)), nil
}

// claimed returns the folder of a container, or an error if Claim wasn't called.
func (k *Keeper) claimed(c isolator.Container) (folder, error) {
	f, err := k.folder(c)
	if err == nil && !f.has("") {
		err = sdk.Errorf(sdk.NotFound, "container %s wasn't prepared, or was cleaned up", c.ID)
	}
	return f, err
}

// Claim makes the container's folder. Call it in Prepare for a container that the isolator claims.
func (k *Keeper) Claim(c isolator.Container) error {
	f, err := k.folder(c)
	if err != nil {
		return err
	}
	return os.MkdirAll(string(f), 0o700)
}

// Folder returns a folder in which the isolator can keep files until Cleanup. Claim makes it.
func (k *Keeper) Folder(c isolator.Container) (string, error) {
	f, err := k.claimed(c)
	return string(f), err
}

// Recover returns containers that the plugin has claimed but the agent doesn't know.
func (k *Keeper) Recover(_ context.Context, r isolator.RecoverRequest) ([]isolator.Container, error) {
	entries, err := os.ReadDir(filepath.Join(k.dir, filepath.Base(r.Instance)))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	known := make(map[string]bool, len(r.Containers))
	for _, c := range r.Containers {
		known[c.ID] = true
	}
	var unknown []isolator.Container
	for _, e := range entries {
		if !known[e.Name()] {
			unknown = append(unknown, isolator.Container{ID: e.Name(), Instance: r.Instance})
		}
	}
	return unknown, nil
}
