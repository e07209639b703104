//go:build !linux

package image

import "errors"

// ReadFile needs Linux, where layers are unpacked.
func (*Store) ReadFile(*Image, string, int64) ([]byte, error) { return nil, errors.ErrUnsupported }
