package api

import (
	"bufio"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/metrics"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/internal/server/listener"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// everybodyIsA takes each request for one of the principal "a".
type everybodyIsA struct{ auth.NoAuthentication }

func (everybodyIsA) Authenticate(*http.Request) (auth.Principal, error) {
	return auth.Principal{Name: "a"}, nil
}

// BenchmarkSmallCalls measures the round trip of one principal's calls, from the socket to their handler and back.
func BenchmarkSmallCalls(b *testing.B) {
	mux, calls := endpoint.NewMux(everybodyIsA{}), endpoint.NewCalls()
	mux.Gate = admit.New(admit.Defaults())
	mux.Handle(endpoint.Route{Path: "/call", Realm: "r", Handler: func(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
		done, err := calls.Read(r, who, &scheduler.Call{})
		if err == nil {
			done()
			w.WriteHeader(http.StatusAccepted)
		}
		return err
	}})
	l, err := listener.Listen("127.0.0.1:0", "a test")
	if err != nil {
		b.Fatal(err)
	}
	s := Serve(l, metrics.NewHTTP().Wrap(mux), nil, listener.HTTPConnections(), Machine, slog.New(slog.DiscardHandler))
	defer s.Stop()
	for _, connections := range []int{1, 16} {
		b.Run(fmt.Sprint(connections, " connections"), func(b *testing.B) {
			b.ReportAllocs()
			var clients sync.WaitGroup
			for range connections {
				clients.Go(func() {
					if err := acknowledge(l.Addr().String(), b.N/connections); err != nil {
						b.Error(err)
					}
				})
			}
			clients.Wait()
		})
	}
}

// acknowledge makes n calls on a new connection.
func acknowledge(address string, n int) error {
	const call = `{"type":"ACKNOWLEDGE","framework_id":{"value":"f"},` +
		`"acknowledge":{"agent_id":{"value":"a"},"task_id":{"value":"t"},"uuid":"AAAAAAAAQACAAAAAAAAAAA=="}}`
	request := fmt.Sprintf("POST /call HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", len(call), call)
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	for from := bufio.NewReader(conn); n > 0; n-- {
		_, _ = io.WriteString(conn, request)
		resp, err := http.ReadResponse(from, nil) //nolint:bodyclose // it has no body
		if err != nil {
			return err
		}
		if resp.StatusCode != http.StatusAccepted {
			return fmt.Errorf("got status %s", resp.Status)
		}
	}
	return nil
}
