package apiserver

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// silenceOf returns how long ago the peer sent its last segment, or 0 if that isn't known or the peer only pauses.
func silenceOf(c *net.TCPConn) (silence time.Duration) {
	raw, err := c.SyscallConn()
	if err != nil {
		return 0
	}
	_ = raw.Control(func(fd uintptr) {
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) //nolint:gosec // a descriptor
		if err == nil && !hasPaused(info) {
			silence = time.Duration(min(info.Last_ack_recv, info.Last_data_recv)) * time.Millisecond
		}
	})
	return silence
}

// hasPaused reports whether the peer has stopped reading, but still answers. Linux sends no keepalives to such a peer, and
// probes it as rarely as every two minutes. The answer to the latest probe may still be on its way.
func hasPaused(info *unix.TCPInfo) bool {
	return info.Snd_wnd == 0 && info.Probes <= 1 && info.Retransmits == 0
}
