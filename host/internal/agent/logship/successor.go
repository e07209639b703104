package logship

import (
	"os"
	"slices"
)

// Successor opens the file that rotation has started after current, or the oldest one if current is nil or gone. path is that of
// the newest. It returns nil if there is no such file.
func Successor(path string, current *os.File) (next *os.File, err error) {
	var id fileID
	if current != nil {
		found, _ := describe(current)
		id = found.id
	}
	files, err := openSince(path, id)
	for _, f := range slices.Backward(files) {
		if err == nil && next == nil && f.id != id {
			next = f.File
		} else {
			_ = f.Close() // nothing was written
		}
	}
	return next, err
}
