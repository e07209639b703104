package api_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/adhoc"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/api"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// hanging is an agent whose containers and isolators do nothing until a channel is closed.
type hanging struct {
	*machine
	table *adhoc.Table
	over  <-chan struct{}
}

func (h hanging) Launched() *adhoc.Table           { return h.table }
func (h hanging) Attacher() containerizer.Attacher { return h }

func (h hanging) Usage(context.Context, []string) (map[string]isolator.Usage, error) {
	<-h.over
	return nil, io.EOF
}

func (h hanging) Output(context.Context, string, bool) (containerizer.Output, error) {
	<-h.over
	return containerizer.Output{}, io.EOF
}

func (h hanging) Dial(context.Context, string, containerizer.Port) (*net.TCPConn, error) {
	<-h.over
	return nil, io.EOF
}

func (h hanging) Input(context.Context, string) (containerizer.Input, error) {
	<-h.over
	return nil, io.EOF
}

// neverStarting is a containerizer whose launches take forever.
type neverStarting struct{ containerizer.Containerizer }

func (neverStarting) Launch(context.Context, containerizer.Spec) error { return nil }

// idleClient neither sends nor reads until a channel is closed.
type idleClient struct {
	*httptest.ResponseRecorder
	over <-chan struct{}
}

func (c idleClient) Read([]byte) (int, error) { <-c.over; return 0, io.EOF }

func (c idleClient) Write(p []byte) (int, error) {
	if c.Code == http.StatusOK {
		<-c.over
	}
	return c.ResponseRecorder.Write(p)
}

// A request releases its concurrency slot (a "seat" in package admit) while it waits for a container, an isolator or
// its client. So even if each request class has only one slot, the same principal's other requests can still run.
func TestWaitingRequestsLeaveTheAgentsSeats(t *testing.T) {
	t.Parallel()
	m, folder := newMachine(t, nil), t.TempDir()
	spec := m.run("F1", "t1")
	if err := os.WriteFile(filepath.Join(spec.Sandbox, "long"), make([]byte, 1<<20), 0o644); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		table, _ := adhoc.Recover(ctx, adhoc.Config{Containerizer: neverStarting{}, Store: forgetful{}, Folder: folder}, nil, nil)
		table.Handle(ctx, containerizer.Started{ID: spec.ID})
		limits := admit.Defaults()
		for class := range limits.Seats {
			limits.Seats[class] = 1
		}
		handler := api.NewAgent(api.AgentConfig{
			Common: api.Common{Control: auth.NewControl(nil), Gate: admit.New(limits), Log: slog.New(slog.DiscardHandler)},
			Agent:  hanging{m, table, ctx.Done()},
		})
		call := func(kind, fields string) string {
			return fmt.Sprintf(`{"type":%q,%q:{%s}}`, kind, strings.ToLower(kind), fields)
		}
		id := fmt.Sprintf(`"container_id":{"value":%q}`, spec.ID)
		input := call("ATTACH_CONTAINER_INPUT", `"type":"CONTAINER_ID",`+id)
		for _, c := range []struct{ name, path, body string }{
			{"wait", "/api/v1", call("WAIT_CONTAINER", id)},
			{"output", "/api/v1", call("ATTACH_CONTAINER_OUTPUT", id)},
			{"input", "/api/v1?stream", fmt.Sprintf("%d\n%s", len(input), input)},
			{"first record", "/api/v1?stream", ""},
			{"launch", "/api/v1", call("LAUNCH_NESTED_CONTAINER", `"command":{"value":"true"},"container_id":{"value":"new","parent":{"value":"`+spec.ID+`"}}`)},
			{"download", "/files/download?path=" + filepath.ToSlash(spec.Sandbox) + "/long", ""},
			{"usage", "/containers", ""}, // must be last: while it waits, it still counts against the concurrency limit for admit.Streams
		} {
			client := idleClient{httptest.NewRecorder(), ctx.Done()}
			r := httptest.NewRequestWithContext(ctx, http.MethodPost, c.path, strings.NewReader(c.body))
			if r.Header.Set("Content-Type", "application/json"); r.URL.Query().Has("stream") {
				r.Header = http.Header{"Content-Type": {"application/recordio"}, "Message-Content-Type": {"application/json"}}
				r.Body = io.NopCloser(io.MultiReader(r.Body, client))
			}
			go handler.ServeHTTP(client, r)
			if synctest.Wait(); client.Body.Len() > 0 {
				t.Fatalf("%s doesn't wait: %d %s", c.name, client.Code, client.Body)
			}
			others := []string{`{"type":"GET_TASKS"}`, `{"type":"PRUNE_IMAGES"}`, call("WAIT_CONTAINER", `"container_id":{"value":"unknown"}`)}
			if c.name == "usage" {
				others = others[:2]
			}
			for _, body := range others {
				if !answersAtOnce(ctx, handler, body) {
					t.Fatalf("%s waits behind %s", body, c.name)
				}
			}
		}
	})
}

func answersAtOnce(ctx context.Context, handler http.Handler, call string) bool {
	r, answered := httptest.NewRequestWithContext(ctx, http.MethodPost, "/api/v1", strings.NewReader(call)), make(chan struct{}, 1)
	r.Header.Set("Content-Type", "application/json")
	go func() {
		handler.ServeHTTP(httptest.NewRecorder(), r)
		answered <- struct{}{}
	}()
	synctest.Wait()
	return len(answered) > 0
}
