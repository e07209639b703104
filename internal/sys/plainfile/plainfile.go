// Package plainfile opens files that a task may have replaced by a named pipe. On Linux, a task can keep a pipe's lock in the kernel,
// and whoever opens the pipe then waits, even with O_NONBLOCK, and can't be killed. So checking the type after opening is too late.
// On other systems, callers must still do that.
//
// It imports the standard library, x/sys and workdir.
package plainfile

import "errors"

// ErrNotRegular means that the path is a pipe, a device or another special file.
var ErrNotRegular = errors.New("it is not a regular file")

// ErrNotOwn means that the sandbox's owner isn't allowed to read the file.
var ErrNotOwn = errors.New("the sandbox's owner may not read it")
