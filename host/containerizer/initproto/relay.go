package initproto

const (
	// RelayArg is the first argument of a mezzo-init that passes connections on to a Unix socket, without the descriptors that clients
	// send. The second one is that socket's path. It runs until its standard input ends.
	RelayArg = "relay"
	// RelayFD is the relay's listening socket, in blocking mode.
	RelayFD = 3
)
