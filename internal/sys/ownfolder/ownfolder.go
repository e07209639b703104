// Package ownfolder checks that other users can't put anything into a daemon's folders. With a link there, they could make the daemon
// overwrite any of its user's files. With forged state, they could make it run programs.
// It also checks who can open the files that have secrets. The package imports only the standard library.
package ownfolder

import (
	"fmt"
	"io/fs"
	"os"
)

// Make creates the folder that a setting names, if it's missing. Then it calls Check. The other order would let another user create the
// folder in between.
func Make(setting, dir string, mode fs.FileMode) error {
	if err := os.MkdirAll(dir, mode); err != nil {
		return fmt.Errorf("create %s: %w", setting, err)
	}
	if err := Check(dir); err != nil {
		return fmt.Errorf("check %s: %w", setting, err)
	}
	return nil
}
