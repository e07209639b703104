package ownfolder

import (
	"fmt"
	"os"
	"runtime"
)

// CheckSecret returns an error if a setting's file is open to all users, which includes tasks without an image. It leaves other
// problems, such as a missing file, to whoever reads the file.
func CheckSecret(setting, path string) error {
	// On Windows, the file mode doesn't say who can read the file.
	if info, err := os.Stat(path); err == nil && runtime.GOOS != "windows" && info.Mode().Perm()&0o007 != 0 {
		return fmt.Errorf("all users of this machine can read %s: run chmod 600 %s", setting, path)
	}
	return nil
}
