package pull

import (
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
)

// headway is how many new bytes an attempt must download to reset the failure count. The count is reset because some
// proxies cut off every long download, which would otherwise use up all attempts.
const headway = 1 << 20

// blob is the content of a layer or a configuration. If the connection breaks, blob resumes the download, so the reader
// notices nothing. The library checks the digest of the whole blob.
type blob struct {
	session *session
	request *http.Request
	tries   *attempts
	body    io.ReadCloser
	offset  int64 // bytes delivered to the reader
	began   int64 // the offset at which the current body started
	noRange bool  // the server mishandled a Range request, so don't send another
	err     error // set once resuming has failed; all later reads return it
}

// Read implements io.Reader.
func (b *blob) Read(p []byte) (int, error) {
	for b.err == nil {
		n, err := b.body.Read(p)
		b.offset += int64(n)
		if _, transient := errors.AsType[*transientError](err); !transient {
			return n, err
		}
		if b.err = b.resume(err); n > 0 {
			return n, nil
		}
	}
	return 0, b.err
}

func (b *blob) resume(failure error) error {
	_ = b.body.Close()
	if b.offset-b.began >= headway {
		b.tries.failed = 0
	}
	b.began = b.offset
	if err := b.tries.pause(b.request.Context(), failure); err != nil {
		return err
	}
	return b.tries.do(b.request.Context(), b.reopen)
}

func (b *blob) reopen() error {
	from := b.offset
	if b.noRange {
		from = 0
	}
	response, err := b.session.send(b.request, from)
	if err != nil {
		return err
	}
	if err := b.seek(response); err != nil {
		_ = response.Body.Close()
		return err
	}
	b.body = response.Body
	return nil
}

// seek skips the start of a response, up to the first byte that the reader doesn't have yet. It works even if the server ignores Range.
func (b *blob) seek(r *http.Response) error {
	if err := transport.CheckError(r, http.StatusOK, http.StatusPartialContent, http.StatusRequestedRangeNotSatisfiable); err != nil {
		return err
	}
	var start int64
	if r.StatusCode != http.StatusOK {
		if _, err := fmt.Sscanf(r.Header.Get("Content-Range"), "bytes %d-", &start); err != nil || start < 0 || start > b.offset {
			b.noRange = true
			return &transientError{text: fmt.Sprintf("the server can't resume the download at byte %d", b.offset)}
		}
	}
	_, err := io.CopyN(io.Discard, r.Body, b.offset-start)
	if errors.Is(err, io.EOF) {
		return &transientError{text: "the server sent less than before"}
	}
	return err
}

// Close implements io.Closer.
func (b *blob) Close() error { return b.body.Close() }
