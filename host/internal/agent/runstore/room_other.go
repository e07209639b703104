//go:build !linux

package runstore

import "os"

// allocate does nothing: on this system, a log has no reserve.
func allocate(*os.File, int64, int64) error { return nil }
