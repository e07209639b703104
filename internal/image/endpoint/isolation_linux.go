package endpoint

import (
	"errors"
	"syscall"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
)

func markAsTask(family string, socket syscall.RawConn) error {
	if family != "tcp4" { // agents forward only IPv4 TCP ports, so other connections need no mark
		return nil
	}
	var failed error
	err := socket.Control(func(fd uintptr) {
		failed = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_IP, syscall.IP_TTL, clusternet.TaskTTL)
	})
	return errors.Join(err, failed)
}
