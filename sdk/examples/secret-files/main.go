// Command secret-files is a secret plugin that reads secrets from files. Each role has a folder, and its tasks can read nothing
// else: a reference stands for FOLDER/ROLE/NAME, or FOLDER/ROLE/NAME/KEY.
package main

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/secret"
	"github.com/mezzo-cluster/mezzo/sdk/serve"
)

// Config is the plugin's config block.
type Config struct {
	Folder string `config:"folder" doc:"Has a folder for each role, such as eng%2Fweb for eng/web. The default is the plugin's data folder."`
}

type files struct{ Config }

// New checks that the folder is private. Tasks without an image see the machine's files.
func New(_ context.Context, h sdk.Host, c Config) (*files, error) {
	c.Folder = cmp.Or(c.Folder, h.DataDir)
	info, err := os.Stat(c.Folder)
	if err != nil {
		return nil, sdk.ConfigError(err, "folder")
	}
	if info.Mode().Perm()&0o007 != 0 {
		h.Warn(errors.New("all users of this machine can open the folder: run chmod 700 on it"), "folder")
	}
	return &files{c}, nil
}

// Resolve reads a file in the role's folder. Neither .. nor links lead out of it.
func (f *files) Resolve(_ context.Context, r secret.ResolveRequest) ([]byte, error) {
	missing := sdk.Errorf(sdk.NotFound, "role %q has no such secret", r.Role)
	role := strings.NewReplacer("%", "%25", "/", "%2F").Replace(r.Role)
	// The name must match exactly. On Windows, "DB", "db." and "web\..\db" would all open the folder "db".
	folders, err := os.ReadDir(f.Folder)
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(folders, func(e os.DirEntry) bool { return e.Name() == role }) {
		return nil, missing
	}
	root, err := os.OpenRoot(filepath.Join(f.Folder, role))
	if err != nil {
		return nil, missing
	}
	defer root.Close() //nolint:errcheck // nothing was written
	value, err := root.ReadFile(filepath.Join(r.Name, r.Key))
	if err != nil {
		return nil, missing
	}
	return value, nil
}

func main() {
	serve.Secret("files", "0.1.0", New, serve.Doc("Reads secrets from a folder for each role."))
}
