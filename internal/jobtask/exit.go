package jobtask

import (
	"strconv"
	"strings"
	"syscall"
)

// Mesos's command executor reports the end of a command in these words.
const (
	exitedText     = "Command exited with status "
	terminatedText = "Command terminated with signal "
)

// ExitCode parses a task's final status message and returns the exit code that a shell would report: the command's
// status, or 128 plus the number of the signal that ended it. ok is false if the message doesn't describe an exit.
func ExitCode(message string) (code int, ok bool) {
	if text, found := strings.CutPrefix(message, exitedText); found {
		code, err := strconv.Atoi(strings.TrimSpace(text))
		return code, err == nil
	}
	if text, found := strings.CutPrefix(message, terminatedText); found {
		for n := syscall.Signal(1); n < 65; n++ {
			if strings.EqualFold(n.String(), strings.TrimSpace(text)) {
				return 128 + int(n), true
			}
		}
	}
	return 0, false
}
