//go:build !linux

package initclient

import "os"

func reserve(*os.File, int64) error { return nil }
