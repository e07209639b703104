//go:build !linux

package image

import "errors"

// ReadFile always fails, because layers are unpacked only on Linux.
func (*Store) ReadFile(*Image, string, int64) ([]byte, error) { return nil, errors.ErrUnsupported }
