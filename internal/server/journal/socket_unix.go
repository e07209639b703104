//go:build unix

package journal

import (
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"syscall"
)

// socket writes lines to a socket without waiting for its reader. The reader is usually journald. A task can block that, and the daemon would
// then hang on its next line. systemd gives the socket a buffer of megabytes, so a reader that is only slow loses nothing.
//
// The log's handler makes one call at a time.
type socket struct {
	connection syscall.RawConn
	notices    *slog.Logger // writes to unsent
	unsent     unsent
	dropped    int
}

// unsent is text that has to be sent before the next line: the rest of a line, or a notice.
type unsent []byte

func (u *unsent) Write(text []byte) (int, error) {
	*u = append(*u, text...)
	return len(text), nil
}

// WithoutWaiting returns a writer that drops lines while w is a full socket, and later says how many. If w isn't a socket, it returns w.
func WithoutWaiting(w io.Writer, newLogger func(io.Writer) *slog.Logger) io.Writer {
	file, ok := w.(*os.File)
	if !ok {
		return w
	}
	if info, err := file.Stat(); err != nil || info.Mode().Type() != fs.ModeSocket {
		return w
	}
	connection, err := file.SyscallConn()
	if err != nil {
		return w
	}
	s := &socket{connection: connection}
	s.notices = newLogger(&s.unsent)
	return s
}

// Write sends a line or drops it. If only a part fits, the rest goes out before the next line.
func (s *socket) Write(line []byte) (int, error) {
	err := s.flush()
	if err == nil && s.dropped > 0 {
		s.notices.Error("log lines dropped because standard error was full", "lines", s.dropped)
		s.dropped = 0
		err = s.flush()
	}
	if err != nil {
		s.dropped++
		return 0, err
	}
	s.unsent = append(s.unsent, line...)
	return len(line), s.flush()
}

// flush sends as much of unsent as fits, and returns an error if that isn't all of it.
func (s *socket) flush() (err error) {
	for len(s.unsent) > 0 && err == nil {
		var n int
		// O_NONBLOCK would also affect the other processes that have the socket.
		closed := s.connection.Control(func(fd uintptr) { n, err = syscall.SendmsgN(int(fd), s.unsent, nil, nil, syscall.MSG_DONTWAIT) }) //nolint:gosec // descriptors are small
		if err = errors.Join(closed, err); err == nil {
			s.unsent = s.unsent[:copy(s.unsent, s.unsent[n:])]
		}
	}
	return err
}
