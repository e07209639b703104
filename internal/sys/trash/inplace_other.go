//go:build !linux

package trash

import (
	"errors"
	"os"
)

func emptyInPlace(*os.Root, string) error { return errors.ErrUnsupported }

func removeSmall(string) bool { return false }
