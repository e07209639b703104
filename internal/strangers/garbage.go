package strangers

// These are generous estimates of what a server allocates. One byte can complete a handshake message or a header, so each read counts
// as a step, and so does the connection itself. A key update has only 27 bytes, but makes TLS derive new keys.
const garbagePerStep, garbagePerByte = 128 << 10, 256

// Garbage estimates how many bytes the server has allocated for connections that have never been trusted. When a connection becomes
// trusted, its part no longer counts.
func (l *Listener) Garbage() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.garbage
}

// addGarbage adds the estimate for one step, given the number of bytes that were read.
func (c *conn) addGarbage(read int) {
	c.of.mu.Lock()
	defer c.of.mu.Unlock()
	if !c.known {
		bytes := garbagePerStep + garbagePerByte*int64(read)
		c.garbage, c.of.garbage = c.garbage+bytes, c.of.garbage+bytes
	}
}
