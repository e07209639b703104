package strangers

import (
	"net"
	"net/http"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/strangers/pacetest"
)

func TestReadsTakeTurnsBySource(t *testing.T) { //nolint:paralleltest // it changes GOMAXPROCS
	pacetest.CheckReads(t, func(l net.Listener, h http.Handler) {
		go func() { _ = http.Serve(ReadInTurns(l, false), h) }()
	})
}
