//go:build !linux

package strangers

import "net"

func hasHungUp(net.Conn) bool { return false }

func closingClients(uint16) map[ends]bool { return nil }
