//go:build !linux

package initclient

import "os"

// reserve does nothing here.
func reserve(*os.File, int64) error { return nil }
