//go:build !linux

package listener

import (
	"net"
	"time"
)

func silenceOf(*net.TCPConn) time.Duration { return 0 }
