package scheduler

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
)

// These limit a probe's response header, in bytes and lines.
const maxHeader, maxLines = 16 << 10, 200

var errManyLines = fmt.Errorf("the response's header has more than %d lines", maxLines)

// readStatus reads the header of a response, and returns its final status. It skips the fields: net/http can take a millisecond and hundreds of
// kilobytes to parse them, and a team's tasks can answer hundreds of probes at once.
func readStatus(conn io.Reader) (status int, _ error) {
	lines := bufio.NewReader(io.LimitReader(conn, maxHeader))
	for range maxLines + 1 {
		line, err := lines.ReadString('\n')
		switch line = strings.TrimRight(line, "\r\n"); {
		case err != nil:
			return 0, fmt.Errorf("read the response's header (up to %d KiB): %w", maxHeader>>10, err)
		case status == 0:
			version, rest, _ := strings.Cut(line, " ")
			code, _, _ := strings.Cut(strings.TrimLeft(rest, " "), " ")
			if status, _ = strconv.Atoi(code); status < http.StatusContinue || !strings.HasPrefix(version, "HTTP/") {
				return 0, fmt.Errorf("malformed HTTP response %.100q", line)
			}
		case line != "":
		case status >= http.StatusOK || status == http.StatusSwitchingProtocols:
			return status, nil
		default:
			status = 0 // another header follows
		}
	}
	return 0, errManyLines
}
