//go:build unix && !linux

package launcher

import "os"

func reopenNull(*os.File) (*os.File, error) { return openNull() }
