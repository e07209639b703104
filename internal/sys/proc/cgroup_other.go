//go:build !linux

package proc

import "errors"

// IsUnified returns an error: only Linux has cgroups.
func IsUnified(string) (bool, error) { return false, errors.New("this system has no cgroups") }
