//go:build !linux

package apiserver

import (
	"net"
	"time"
)

func silenceOf(*net.TCPConn) time.Duration { return 0 }
