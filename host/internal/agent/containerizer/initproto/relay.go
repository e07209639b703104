package initproto

const (
	// RelayArg, as the first argument, makes mezzo-init a relay: it forwards connections to a Unix socket, and drops any descriptors
	// that clients send. The second argument is the socket's path. The relay runs until its standard input is closed.
	RelayArg = "relay"
	// RelayFD is the relay's listening socket, in blocking mode.
	RelayFD = 3
)
