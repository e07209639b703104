package balancer

import (
	"context"
	"net"
	"net/http"
	"time"
)

// maxHeader limits the header of a request or a response, in bytes.
const maxHeader = 64 << 10

// Serve serves h until ctx ends.
func Serve(ctx context.Context, l net.Listener, h http.Handler) error {
	server := &http.Server{Handler: h, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: time.Minute, MaxHeaderBytes: maxHeader, ErrorLog: debugLog()}
	defer context.AfterFunc(ctx, func() { server.Close() })()
	if err := server.Serve(l); ctx.Err() == nil {
		return err
	}
	return nil
}
