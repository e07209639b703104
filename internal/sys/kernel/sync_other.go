//go:build !linux

package kernel

import "errors"

// SyncFileSystem returns an error, because it needs Linux.
func SyncFileSystem(string) error { return errors.ErrUnsupported }
