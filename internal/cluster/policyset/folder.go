package policyset

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"

	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

// Read returns the set in a folder. It follows links, as OPA's loader does.
func Read(folder fs.FS) (Set, error) {
	s := Set{}
	if err := s.add(folder, "."); err != nil {
		return nil, err
	}
	return s, nil
}

func (s Set) add(folder fs.FS, name string) error {
	info, err := fs.Stat(folder, name)
	if err != nil || Ignored(name, info.IsDir()) {
		return err
	}
	if !info.IsDir() {
		data, err := fs.ReadFile(folder, name)
		s[name] = string(textfile.Decode(data))
		return err
	}
	entries, err := fs.ReadDir(folder, name)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if Ignored(e.Name(), true) { // skip hidden files before opening them: an editor's lock file is a dangling symlink
			continue
		}
		if err := s.add(folder, path.Join(name, e.Name())); err != nil {
			return err
		}
	}
	return nil
}

// Write saves the files in a folder, which it creates if necessary.
func (s Set) Write(folder string) error {
	for name, content := range s {
		file := filepath.Join(folder, filepath.FromSlash(name))
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			return fmt.Errorf("write policies: %w", err)
		}
		if err := os.WriteFile(file, []byte(content), 0o644); err != nil {
			return fmt.Errorf("write policies: %w", err)
		}
	}
	return nil
}
