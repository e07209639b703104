package drain

import "os"

// Reader reads a pipe.
type Reader struct{ *os.File }

// New returns a reader that owns the file.
func New(file *os.File) *Reader { return &Reader{file} }

// Finish has nothing to do: all processes in a command's job object end with it, and so does the pipe.
func (*Reader) Finish() {}
