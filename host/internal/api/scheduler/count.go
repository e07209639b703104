package scheduler

import (
	"strings"
	"sync"
	"sync/atomic"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// Counts counts the calls of a framework and the events sent to it, by type.
type Counts struct {
	calls  [32]uint64
	events [32]uint64
	// operations counts those in ACCEPT calls.
	operations [32]uint64
	// offered, accepted and declined count offers.
	offered, accepted, declined int
	// Received counts all calls, and Processed those that have been answered.
	Received, Processed int
}

// AddTo adds the counts to a map of metrics. The names are Mesos's, with a prefix.
func (c Counts) AddTo(into map[string]float64, prefix string) {
	addTypes(into, prefix+"calls", c.calls[:], scheduler.Call_Type_name)
	addTypes(into, prefix+"events", c.events[:], scheduler.Event_Type_name)
	addTypes(into, prefix+"operations", c.operations[:], mesos.Offer_Operation_Type_name)
	into[prefix+"offers/sent"], into[prefix+"offers/rescinded"] = float64(c.offered), float64(c.events[scheduler.Event_RESCIND])
	into[prefix+"offers/accepted"], into[prefix+"offers/declined"] = float64(c.accepted), float64(c.declined)
}

func addTypes(into map[string]float64, prefix string, counts []uint64, names map[int32]string) {
	var all uint64
	for number, name := range names {
		if number == 0 {
			continue
		}
		into[prefix+"/"+strings.ToLower(name)] = float64(counts[number])
		all += counts[number]
	}
	into[prefix] = float64(all)
}

// refusals counts malformed calls, which never reach the state machine. It counts only the types for which Mesos has
// such a metric.
type refusals struct{ acknowledgements, operationAcknowledgements atomic.Uint64 }

func (r *refusals) count(t scheduler.Call_Type) {
	switch t {
	case scheduler.Call_ACKNOWLEDGE:
		r.acknowledgements.Add(1)
	case scheduler.Call_ACKNOWLEDGE_OPERATION_STATUS:
		r.operationAcknowledgements.Add(1)
	}
}

func (r *refusals) addTo(into map[string]float64) {
	into["master/invalid_status_update_acknowledgements"] += float64(r.acknowledgements.Load())
	into["master/invalid_operation_status_update_acknowledgements"] += float64(r.operationAcknowledgements.Load())
}

// counter holds the Counts of all frameworks that this master knows.
type counter struct {
	mu          sync.Mutex
	byFramework map[string]*Counts
	kept        int // how many were left after the last call of keep
}

func newCounter() *counter { return &counter{byFramework: map[string]*Counts{}} }

// of returns the counts of a framework, and creates them if necessary. The caller must hold c.mu.
func (c *counter) of(framework string) *Counts {
	counts, ok := c.byFramework[framework]
	if !ok {
		counts = &Counts{}
		c.byFramework[framework] = counts
	}
	return counts
}

func (c *counter) call(framework string, call *scheduler.Call) {
	var operations [len(Counts{}.operations)]uint64 // counted without the lock, which the state machine's loop needs
	for _, op := range call.GetAccept().GetOperations() {
		if t := op.GetType(); t >= 0 && int(t) < len(operations) {
			operations[t]++
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	counts := c.of(framework)
	counts.Received++
	counts.accepted += len(call.GetAccept().GetOfferIds())
	counts.declined += len(call.GetDecline().GetOfferIds())
	for t, n := range operations {
		counts.operations[t] += n
	}
	if t := call.GetType(); t >= 0 && int(t) < len(counts.calls) {
		counts.calls[t]++
	}
}

func (c *counter) processed(framework string, calls int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.of(framework).Processed += calls
}

func (c *counter) event(framework string, e *scheduler.Event) {
	c.mu.Lock()
	defer c.mu.Unlock()
	counts, t := c.of(framework), e.GetType()
	counts.offered += len(e.GetOffers().GetOffers())
	if int(t) < len(counts.events) {
		counts.events[t]++
	}
	if t == scheduler.Event_SUBSCRIBED {
		counts.calls[scheduler.Call_SUBSCRIBE]++
	}
}

func (c *counter) get(framework string) Counts {
	c.mu.Lock()
	defer c.mu.Unlock()
	if counts, ok := c.byFramework[framework]; ok {
		return *counts
	}
	return Counts{}
}

// due reports whether there are so many counts that it's time to call keep.
func (c *counter) due() bool {
	const few = 100
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.byFramework) > 2*c.kept+few
}

// keep removes the counts of frameworks that aren't known any more.
func (c *counter) keep(known func(framework string) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for id := range c.byFramework {
		if !known(id) {
			delete(c.byFramework, id)
		}
	}
	c.kept = len(c.byFramework)
}
