package daemon

import (
	"errors"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/api/stream"
)

// Only the lines of a header are counted, however they arrive.
func TestHeaderLines(t *testing.T) {
	t.Parallel()
	const head = "POST / HTTP/1.1\r\nHost: x\r\n"
	body := strings.Repeat("\n", 10*mostLines)
	full := head + strings.Repeat("a:\r\n", mostLines-3) + "\r\n"
	for _, tt := range []struct {
		text string
		want error
	}{
		{full + body, io.EOF},
		{head + "\n" + body, io.EOF},
		{head + strings.Repeat("a:\r\n", mostLines) + "\r\n", errManyLines},
		{head + strings.Repeat("a:\n", mostLines), errManyLines},
		{head + "Trailer: " + strings.Repeat("a,", mostCommas+1), errManyLines},
		{head + "trailer: a,\r\n " + strings.Repeat("a,", mostCommas), errManyLines},
		{head + "Te: a\r\nGroups: " + strings.Repeat("a,", 2*mostCommas) + "\r\n\r\nT" + strings.Repeat(",", 2*mostCommas), io.EOF},
	} {
		for _, size := range []int{1, 7, 4096} {
			ours, theirs := net.Pipe()
			go func() {
				_, _ = io.WriteString(theirs, tt.text)
				_ = theirs.Close()
			}()
			c := &headerConn{Conn: stream.Conn{Conn: ours}, raw: ours}
			var err error
			for buf := make([]byte, size); err == nil; {
				_, err = c.Read(buf)
			}
			_ = ours.Close()
			if !errors.Is(err, tt.want) {
				t.Errorf("%.60q in pieces of %d bytes: %v, want %v", tt.text, size, err, tt.want)
			}
		}
	}
}
