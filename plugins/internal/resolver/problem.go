//go:build linux

package resolver

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// reportPause is the minimum time between two problem reports from one addressBook.
const reportPause = 10 * time.Minute

// problem is a line in the problemPipe. The reader may be from another release, so don't change or remove fields.
type problem struct {
	Container string `json:"container"`
	Error     string `json:"error"`
}

// problemPipe returns the path of the named pipe that a folder's forwarders use to send errors to the plugin's log. An
// inherited file descriptor wouldn't work, because a forwarder outlives the plugin's process.
func problemPipe(folder string) string { return folder + ".problems" }

// report sends an error to the plugin's log, and does nothing if err is nil. It never waits. The caller holds the lock.
func (b *addressBook) report(err error) {
	if err == nil || time.Since(b.reported) < reportPause {
		return
	}
	folder := b.asker.Load().folder
	// Truncate the error, because only short writes to a pipe are atomic.
	line, _ := json.Marshal(problem{Container: filepath.Base(folder), Error: fmt.Sprintf("%.500s", err)})
	pipe, err := unix.Open(problemPipe(filepath.Dir(folder)), unix.O_WRONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return // the plugin isn't running; the next update tries again
	}
	defer unix.Close(pipe) //nolint:errcheck // a pipe has nothing to flush
	if _, err := unix.Write(pipe, append(line, '\n')); err == nil {
		b.reported = time.Now()
	}
}

func (s *Service) logProblems() {
	_ = unix.Mkfifo(problemPipe(s.Folder), 0o600)                 // it usually exists
	pipe, err := os.OpenFile(problemPipe(s.Folder), os.O_RDWR, 0) // also open for writing, so that reads never hit EOF
	if err != nil {
		s.Log.Warn("the problems of "+forwarderName+" won't be logged", "error", err)
		return
	}
	go func() {
		for lines := bufio.NewScanner(pipe); lines.Scan(); {
			var p problem
			if json.Unmarshal(lines.Bytes(), &p) == nil {
				s.Log.Warn("a task's addresses from DNS may not last", "container", p.Container, "error", p.Error)
			}
		}
	}()
}
