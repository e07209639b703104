package master

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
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
	kept = append(kept, r.mustOffer(two, "*", agent, small))

	most, least := 0, limit
	for range 200 {
		r.mustOffer(one, "*", agent, small)
		r.advance(time.Millisecond)
		held := r.m.offers.len() - len(kept)
		most, least = max(most, held), min(least, held)
	}
	if most < limit/1024 || most > limit/offerOverhead || least != 0 {
		t.Errorf("the framework held between %d and %d offers of the agent; want all to be rescinded at the limit", least, most)
	}
	for _, id := range kept {
		if r.m.offers.get(id) == nil {
			t.Errorf("offer %s of another framework or agent was rescinded", id)
		}
	}
}

// Offers for different roles can't be merged. If all were rescinded at the limit, the same would happen again in every allocation cycle.
func TestOffersInOtherRolesStayAtTheLimit(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	info, volumes := tenant("shop"), resource.Resources{}
	info.Capabilities = append(info.Capabilities, &mesos.FrameworkInfo_Capability{Type: mesos.FrameworkInfo_Capability_SHARED_RESOURCES.Enum()})
	for n := range 240 {
		volumes = sumOf(volumes, sharedVolume(t, fmt.Sprint("volume-", n)))
	}
	for n := range 20 {
		info.Roles = append(info.Roles, fmt.Sprint("eng/", n))
	}
	_, id := r.subscribe(info)
	r.say(conn, &linkv1.ResourcesChanged{Resources: encodeAll(sumOf(volumes, mustParse("mem:100")))})
	text, _ := json.Marshal(sumOf(volumes, mustParse("mem:1")))
	r.measure = func(ev Event) []Effect { return r.m.Step(r.now, ev) } // checking the state after each step would take seconds
	for _, role := range info.GetRoles() {
		r.mustOffer(id, role, agent, string(text))
	}
	r.advance(time.Millisecond)
	if n := r.m.offers.len(); n < 15 || r.m.extraOfferBytes["shop"] > extraOffersOnAgent {
		t.Errorf("the principal holds %d offers, which count as %d bytes; want as many as the limit allows", n, r.m.extraOfferBytes["shop"])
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
	if len(r.m.extraOfferBytes)+len(r.m.extraOfferBytesOn)+len(r.m.offersHeld) != 0 {
		t.Errorf("without offers, the master still counts %v and %v", r.m.extraOfferBytes, r.m.offersHeld)
	}
}

// Each offer repeats the shared volumes, and the master often goes through all that is offered on an agent.
func TestLargeOffersDoNotPileUpOnOneAgent(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.OfferTimeout = 0 })
	conn, agent := r.agent("h1")
	_, id := r.subscribe(tenant("mallory"))
	r.changes(conn, bulky("cpus:100"))
	most := 0
	for range 50 {
		r.mustOffer(id, "eng/web", agent, bulky("cpus:1"))
		r.advance(time.Millisecond)
		most = max(most, r.m.offers.len())
	}
	if want := 1 + extraOffersOnAgent/(3*bulkySize); most != want {
		t.Errorf("the principal held up to %d offers of the agent, want %d", most, want)
	}
}

// Taking back an offer copies the framework's other offers of the agent. If the agent is overcommitted, it goes through everybody's.
func TestOffersAmongLargeOnesAreTakenBackOneByOne(t *testing.T) {
	t.Parallel()
	const offers = 10
	for _, how := range []string{"decline", "decline on an overcommitted agent", "keep on an overcommitted agent"} {
		r := newRig(t)
		conn, agent := r.agent("h1")
		stream, id := r.subscribe(tenant("mallory"))
		total, holder := "["+strings.Trim(bulky("cpus:1"), "[]")+`,{"name":"mem","type":"SCALAR","scalar":{"value":100}}]`, id
		if how != "decline" {
			r.call(id, stream, accepting([]string{r.mustOffer(id, "eng/web", agent, "cpus:1")}, command("t", agent, "cpus:1")))
			_, holder = r.subscribe(tenant("mallory"))
		}
		r.changes(conn, total)
		r.mustOffer(holder, "eng/web", agent, bulky("cpus:1"))
		decline := &scheduler.Call_Decline{}
		for range offers {
			decline.OfferIds = append(decline.OfferIds, &mesos.OfferID{Value: new(r.mustOffer(id, "eng/web", agent, "mem:1"))})
		}
		r.paced = true
		if strings.HasPrefix(how, "keep") {
			r.changes(conn, total)
		} else {
			r.call(id, stream, &scheduler.Call{Type: scheduler.Call_DECLINE.Enum(), Decline: decline})
		}
		steps := 1
		for r.more() {
			steps++
		}
		if steps < offers {
			t.Errorf("%s: %d offers took %d steps", how, offers, steps)
		}
	}
}

// If a step ended between taking back offers and applying the operation that needs their resources, the allocator could offer those again.
func TestOperationsTakeBackLargeOffersInOneStep(t *testing.T) {
	t.Parallel()
	volume := sharedVolume(t, "v")
	shared, _ := json.Marshal(volume)
	destroy := &mesos.Offer_Operation{Type: mesos.Offer_Operation_DESTROY.Enum(), Destroy: &mesos.Offer_Operation_Destroy{Volumes: wire.ToMesos(volume, refined)}}
	for _, by := range []string{"operator", "framework"} {
		r := newRig(t)
		conn, agent := r.agent("h1")
		info := tenant("shop")
		info.Capabilities = append(info.Capabilities, &mesos.FrameworkInfo_Capability{Type: mesos.FrameworkInfo_Capability_SHARED_RESOURCES.Enum()})
		stream, id := r.subscribe(info)
		r.changes(conn, strings.TrimSuffix(bulky("cpus:1"), "]")+","+string(shared[1:]))
		var offers []string
		for range 3 {
			offers = append(offers, r.mustOffer(id, "eng/web", agent, string(shared)))
		}
		r.mustOffer(id, "eng/web", agent, bulky("cpus:1"))
		if r.paced = true; by == "operator" {
			r.step(ApplyOperation{Agent: agent, Operation: destroy, Reply: 1})
		} else {
			r.call(id, stream, acceptingOps(offers[2:], destroy))
		}
		for more := true; more; more = r.more() {
			if rescinded, applied := r.m.offers.get(offers[0]) == nil, len(r.ordered(conn)) == 1; rescinded != applied {
				t.Fatalf("%s: after a step, rescinded is %v, but applied is %v", by, rescinded, applied)
			}
		}
		if len(r.ordered(conn)) != 1 {
			t.Errorf("the %s's operation wasn't applied", by)
		}
	}
}

// Resuming an ACCEPT uses a part of the step's budget. It must make progress even if nothing is left.
func TestDestroyEndsWithASmallBudget(t *testing.T) {
	t.Parallel()
	volume := sharedVolume(t, "v")
	shared, _ := json.Marshal(volume)
	destroy := &mesos.Offer_Operation{Type: mesos.Offer_Operation_DESTROY.Enum(), Destroy: &mesos.Offer_Operation_Destroy{Volumes: wire.ToMesos(volume, refined)}}
	for _, room := range []int{5, 10, 20} {
		r := newRig(t, func(c *Config) { c.StepBudget = loop.MaxPiece + room })
		conn, agent := r.agent("h1")
		info := tenant("shop")
		info.Capabilities = append(info.Capabilities, &mesos.FrameworkInfo_Capability{Type: mesos.FrameworkInfo_Capability_SHARED_RESOURCES.Enum()})
		stream, id := r.subscribe(info)
		r.changes(conn, string(shared))
		r.mustOffer(id, "eng/web", agent, string(shared))
		offer := r.mustOffer(id, "eng/web", agent, string(shared))
		r.paced = true
		r.call(id, stream, acceptingOps([]string{offer}, destroy))
		for steps := 0; steps < 10 && r.more(); {
			steps++
		}
		if len(r.ordered(conn)) != 1 {
			t.Errorf("with room for %d objects in a step, the operation wasn't applied", room)
		}
	}
}

const bulkySize = 50 << 10

// bulky returns resources with a reservation of about bulkySize bytes, in JSON.
func bulky(amounts string) string {
	all, _ := reservedFor(amounts, "").PushReservation(resource.Reservation{
		Type: resource.Dynamic, Role: "eng", Labels: []resource.Label{{Key: strings.Repeat("x", bulkySize)}},
	})
	text, _ := json.Marshal(all)
	return string(text)
}

func encodeAll(r resource.Resources) (encoded [][]byte) {
	for _, x := range wire.ToMesos(r, refined) {
		encoded = append(encoded, encode(x))
	}
	return encoded
}
