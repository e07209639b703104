//go:build !linux

package download

import (
	"errors"
	"os"
)

func makePipe(*os.Root, string) error { return errors.New("only agents on Linux can unpack pipes") }
