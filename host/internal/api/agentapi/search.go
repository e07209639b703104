package agentapi

import (
	"bufio"
	"cmp"
	"encoding/json"
	"net/http"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/logsearch"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/encoding/logblock"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/internal/server/audit"
)

// searchTurn is how long a search runs before it lets other requests go first.
const searchTurn = 50 * time.Millisecond

// search answers /files/search, in the format of package logblock.
func (e *Endpoints) search(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	params := r.URL.Query()
	audit.NameObject(r.Context(), "output of "+auth.ID(cmp.Or(params.Get("name"), params.Get("sandbox"))))
	query, err := logsearch.Parse(params)
	if err != nil {
		return endpoint.BadRequest("%v", err)
	}
	out := &searchResponse{to: w, ticket: admit.From(r.Context()), turnBegan: time.Now()}
	out.buffer = bufio.NewWriterSize(out, 64<<10)
	found, err := e.newOutputs(r.Context(), who, params, &logsearch.Search{Query: query, Turn: out.takeTurn, Hold: out.ticket.Hold})
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/x-ndjson")
	if err := found.collect(r.Context()); err != nil {
		return endpoint.AccessError(err) // if the response has begun, the client can't decode this
	}
	lines := json.NewEncoder(out.buffer) // after a failed write, the next turn fails
	_ = lines.Encode(found.summary)
	for block := range logblock.Merge(found.sources) {
		_ = lines.Encode(block)
	}
	if found.search.Err == nil {
		_ = lines.Encode(logblock.Block{})
	}
	_ = out.buffer.Flush() // without the last line, the client knows that it lacks something
	return nil
}

// searchResponse gives up the request's seat at the gate while it waits for the client, and at the end of each turn.
type searchResponse struct {
	to        http.ResponseWriter
	ticket    *admit.Ticket
	buffer    *bufio.Writer
	turnBegan time.Time
}

func (s *searchResponse) Write(data []byte) (int, error) {
	s.ticket.Pause()
	n, err := endpoint.Flushing(s.to).Write(data)
	if err == nil {
		err = s.ticket.Resume(admit.Reads)
		s.turnBegan = time.Now()
	}
	return n, err
}

func (s *searchResponse) takeTurn() error {
	if time.Since(s.turnBegan) < searchTurn {
		return nil
	}
	_ = s.buffer.WriteByte('\n') // Flush reports the error
	return s.buffer.Flush()
}
