//go:build !linux

package fetcher

import (
	"errors"
	"os"
)

// openAs always fails: only user namespaces need it.
func openAs(uint32, string) (*os.File, error) { return nil, errors.New("user namespaces need Linux") }
