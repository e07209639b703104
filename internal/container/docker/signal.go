package docker

import (
	"errors"
	"syscall"

	"github.com/moby/sys/signal"
)

// ParseSignal parses a signal in the format of Docker's STOPSIGNAL and --stop-signal.
func ParseSignal(text string) (syscall.Signal, error) {
	const last = 64
	s, err := signal.ParseSignal(text)
	if err != nil || s < 1 || s > last {
		return 0, errors.New("want a signal such as SIGINT, QUIT, 15 or SIGRTMIN+3")
	}
	return s, nil
}
