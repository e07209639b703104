package listener

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// silenceOf returns how long ago the peer sent its last segment, or 0 if that isn't known.
func silenceOf(c *net.TCPConn) (silence time.Duration) {
	raw, err := c.SyscallConn()
	if err != nil {
		return 0
	}
	_ = raw.Control(func(fd uintptr) {
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil { //nolint:gosec // a descriptor
			silence = time.Duration(min(info.Last_ack_recv, info.Last_data_recv)) * time.Millisecond
		}
	})
	return silence
}
