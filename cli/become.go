package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
)

// Become replaces this process with another program, and returns only on failure. It looks for the program next to the
// current executable, and then in ../lib/mezzo, where `make install` puts programs.
func Become(program string, arguments []string) error {
	path, err := programPath(program)
	if err != nil {
		return err
	}
	err = become(path, arguments)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, exec.ErrNotFound) {
		return fmt.Errorf("this command needs the program %s, which isn't in %s; run it on one of the cluster's machines, "+
			"or install all of Mezzo's programs in one folder", program, filepath.Dir(path))
	}
	return fmt.Errorf("run %s: %w", path, err)
}

func programPath(program string) (string, error) {
	self, err := os.Executable()
	if err == nil {
		self, err = filepath.EvalSymlinks(self)
	}
	if err != nil {
		return "", fmt.Errorf("find %s: %w", program, err)
	}
	path := filepath.Join(filepath.Dir(self), program)
	if installed := filepath.Join(filepath.Dir(self), "..", "lib", "mezzo", program); !exists(path) && exists(installed) {
		path = installed
	}
	return path, nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
