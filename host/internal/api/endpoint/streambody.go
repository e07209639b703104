package endpoint

import (
	"io"
	"net/http"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/server"
)

// TypeRecordIO is the media type of a stream of messages.
const TypeRecordIO = "application/recordio"

// Body is the kind of request body that a route accepts.
type Body int

const (
	// OneMessage is a body that has to arrive within the listener's limits on length and time.
	OneMessage Body = iota
	// MessageOrStream also allows an endless body, if the request is authenticated and is either a PUT or of type TypeRecordIO. The
	// handler may respond before such a body ends. The handler must limit what it buffers, and charge that memory to the ticket.
	MessageOrStream
)

// IsStream reports whether a request's body may be endless.
func (b Body) IsStream(r *http.Request) bool {
	return b == MessageOrStream && (isRecords(r) || r.Method == http.MethodPut)
}

// InterruptReads makes a blocked read of r's body fail when the request's context ends. Call stop before the handler returns.
func InterruptReads(w http.ResponseWriter, r *http.Request) (stop func()) {
	return server.Interrupt(r.Context(), func() { _ = http.NewResponseController(w).SetReadDeadline(time.Now()) })
}

// admit lifts the limits from a request's body if it's a stream. Call done when the handler has returned.
func (b Body) admit(w http.ResponseWriter, r *http.Request) (done func()) {
	if !b.IsStream(r) {
		return func() {}
	}
	server.Unlimit(r)
	control := http.NewResponseController(w)
	_ = control.SetReadDeadline(time.Time{})
	_ = control.EnableFullDuplex()
	w.Header().Set("Connection", "close") // don't let the server parse the rest of the stream as another request
	// The server reads a little more before it closes the connection, so set a deadline in case the client is silent.
	return func() { _ = control.SetReadDeadline(time.Now().Add(time.Second)) }
}

// Flushing returns a writer that flushes the response after each write.
func Flushing(w http.ResponseWriter) io.Writer { return flushing{w, http.NewResponseController(w)} }

type flushing struct {
	w       io.Writer
	control *http.ResponseController
}

// Write implements io.Writer.
func (f flushing) Write(p []byte) (int, error) {
	n, err := f.w.Write(p)
	if err != nil {
		return n, err
	}
	return n, f.control.Flush()
}

// WaitStatusTrailer is the HTTP trailer that holds the wait status of a session's command.
const WaitStatusTrailer = "Mezzo-Wait-Status"

// TunnelWindow is the HTTP/2 buffer size for a body's unread bytes. Only the master's tunnels to agents use HTTP/2.
const TunnelWindow = 256 << 10
