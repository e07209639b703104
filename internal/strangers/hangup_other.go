//go:build !linux

package strangers

import "net"

func isAbandoned(net.Conn, bool) bool { return false }

func closingClients(uint16) map[ends]bool { return nil }
