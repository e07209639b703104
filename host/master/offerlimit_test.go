package master

import (
	"testing"
	"time"
)

func TestOffersDoNotPileUp(t *testing.T) {
	t.Parallel()
	const limit, small = 64 << 10, "mem:1"
	r := newRig(t, func(c *Config) { c.MaxPrincipalBytes, c.OfferTimeout = extraOffersShare*limit, 0 })
	_, agent := r.agent("h1")
	_, other := r.agent("h2")
	_, shop := r.subscribe(of("shop", ""))
	_, one := r.subscribe(of("mallory", ""))
	_, two := r.subscribe(of("mallory", ""))
	kept := []string{r.mustOffer(shop, "*", agent, small), r.mustOffer(shop, "*", agent, small), r.mustOffer(one, "*", other, small)}

	most, least := 0, limit
	for i := range 200 {
		r.mustOffer([]string{one, two}[i%2], "*", agent, small)
		r.advance(time.Millisecond)
		held := r.m.offers.len() - len(kept)
		most, least = max(most, held), min(least, held)
	}
	if most < limit/1024 || most > limit/offerOverhead || least != 0 {
		t.Errorf("the principal held between %d and %d offers of the agent; want all to be rescinded at the limit", least, most)
	}
	for _, id := range kept {
		if r.m.offers.get(id) == nil {
			t.Errorf("offer %s of another principal or agent was rescinded", id)
		}
	}
}

// The first offer of an agent can be large because others have split its ports, so it must not count.
func TestFirstOfferOfAnAgentIsFree(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	_, agent := r.agent("h1")
	stream, id := r.subscribe(of("shop", ""))
	first := r.mustOffer(id, "*", agent, "mem:1")
	if n := r.m.extraOfferBytes["shop"]; n != 0 {
		t.Errorf("the first offer counts as %d bytes", n)
	}
	r.call(id, stream, accepting([]string{first, r.mustOffer(id, "*", agent, "mem:1")}))
	if len(r.m.extraOfferBytes)+len(r.m.offersHeld) != 0 {
		t.Errorf("without offers, the master still counts %v and %v", r.m.extraOfferBytes, r.m.offersHeld)
	}
}
