//go:build !linux

package download

import (
	"errors"
	"os"
)

// openAs always fails: only tasks with an image need it.
func openAs(uint32, string) (*os.File, error) {
	return nil, errors.New("only Linux can open files as another user")
}
