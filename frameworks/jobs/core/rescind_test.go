package core

import (
	"fmt"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
)

// Otherwise, slow jobs could keep tens of thousands of old offers in memory, with one launch each.
func TestRescindedOfferIsAnsweredAtOnce(t *testing.T) {
	t.Parallel()
	w := newWorld(t, make([]string, 100)...)
	w.submit(`job "a" { count = 5000; task { command = "x" } }`)
	for _, a := range w.list() {
		w.Queue.Offered(fleet.Offer{ID: a.ID, Agent: *a})
	}
	w.equal(len(w.Step().Answers), "0")
	w.Queue.Rescinded("a0")
	answers := w.Step().Answers
	w.equal(fmt.Sprint(len(answers), w.Step().Wake.Equal(w.time)), "1 true")
	w.equal(len(answers[0].Launches), "10")
}
