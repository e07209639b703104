package download

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/mezzo-cluster/mezzo/internal/sys/plainfile"
)

// openRegular opens a file. It returns an error for folders, devices and pipes.
func openRegular(name string) (*os.File, error) {
	file, err := plainfile.Follow(name)
	if err != nil {
		if inner, ok := errors.AsType[*fs.PathError](err); ok {
			err = inner.Err // the caller adds the URI
		}
		return nil, err
	}
	info, err := file.Stat()
	if err == nil && !info.Mode().IsRegular() {
		err = fmt.Errorf("it is not a regular file but %s", info.Mode().Type())
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}
