package admit

import (
	"maps"
	"time"
)

// Others is the metrics label for clients that haven't signed in, and for all principals after the first maxNamed. It limits cardinality.
const Others = "(others)"

const maxNamed = 500

// Who identifies a principal's requests in one class.
type Who struct {
	Class     Class
	Principal string
}

// Count holds the statistics for a principal's requests since the daemon started.
type Count struct {
	// Waiting is the number of requests that are waiting now.
	Waiting int
	// Waits counts the finished waits, and Waited is their total duration.
	Waits  int
	Waited time.Duration
	// Refused counts the refusals by their Reason.
	Refused map[string]int
}

// Stats is a Gate's state.
type Stats struct {
	// Seats and Taken are indexed by class.
	Seats, Taken [classes]int
	// Bytes is the memory charged to all requests in flight. Open is the number of open requests.
	Bytes int64
	Open  int
	// Counts has only the principals that have waited or were refused.
	Counts map[Who]Count
}

type stats map[Who]*Count

func (s *stats) of(t *Ticket) *Count {
	who := Who{t.class, t.account.key.name}
	if (*s)[who] == nil && (t.account.key.stranger || len(*s) >= maxNamed) {
		who.Principal = Others
	}
	if *s == nil {
		*s = stats{}
	}
	if (*s)[who] == nil {
		(*s)[who] = &Count{Refused: map[string]int{}}
	}
	return (*s)[who]
}

// Stats returns the gate's state.
func (g *Gate) Stats() Stats {
	if g == nil {
		return Stats{}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	s := Stats{Seats: g.config.Seats, Bytes: g.bytes, Open: g.open, Counts: map[Who]Count{}}
	for c := range g.classes {
		s.Taken[c] = g.classes[c].taken
	}
	for who, count := range g.stats {
		s.Counts[who] = Count{count.Waiting, count.Waits, count.Waited, maps.Clone(count.Refused)}
	}
	return s
}
