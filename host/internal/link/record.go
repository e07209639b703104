package link

import "net"

// maxRecord limits the size of an agent's writes and TLS records. The master's buffer for a connection grows to twice the longest record, and
// never shrinks. With records of the usual size, one long status update would leave 40 KB behind for each agent. Tunnels don't need
// this limit, because they're closed when idle.
const maxRecord = 4 << 10

// shortRecords is a connection whose writes stay within maxRecord.
type shortRecords struct{ net.Conn }

// Write implements net.Conn. It isn't safe for concurrent use.
func (c shortRecords) Write(b []byte) (n int, err error) {
	for n < len(b) && err == nil {
		var more int
		more, err = c.Conn.Write(b[n:min(n+maxRecord, len(b))])
		n += more
	}
	return n, err
}
