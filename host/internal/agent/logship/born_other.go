//go:build unix && !linux

package logship

import "os"

func born(*os.File) int64 { return 0 }
