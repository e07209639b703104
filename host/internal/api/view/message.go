package view

import (
	"context"
	"iter"
	"maps"
	"net"
	"slices"
	"strconv"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	operator "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// The two formats of resources in Mesos's operator API. Tasks and offers use only the newer format, agents and
// frameworks use both at once.
var (
	refined = wire.Format{RefinedReservations: true, AllocationInfo: true}
	both    = wire.Format{BothReservations: true, AllocationInfo: true}
)

// Field numbers in Offer and GetAgents.Agent.
const (
	offerResources                                      = 5
	agentInfo, agentTotal, agentAllocated, agentOffered = 1, 7, 8, 9
)

// FrameworkElements yields the frameworks that the caller may see. Their offers and resources grow with the cluster, so they're created
// one at a time.
func (v *Viewer) FrameworkElements(ctx context.Context, all iter.Seq[*master.Framework]) iter.Seq[endpoint.Element] {
	return func(yield func(endpoint.Element) bool) {
		for f, usage := range v.WithUsage(ctx, all) {
			head, tail := v.FrameworkMessage(f), &operator.Response_GetFrameworks_Framework{}
			head.OfferConstraints, tail.OfferConstraints = nil, head.GetOfferConstraints()
			if !yield(endpoint.Element{Head: head, Lists: v.usageLists(usage), Tail: tail}) {
				return
			}
		}
	}
}

func (v *Viewer) usageLists(u *Usage) (all []endpoint.List) {
	if len(u.Offers) > 0 {
		all = append(all, endpoint.List{Name: "offers", Type: &mesos.Offer{}, Encoded: v.encodedOffers(u.Offers)})
	}
	return append(all,
		endpoint.List{Name: "inverse_offers", OmitEmpty: true, Each: endpoint.Messages(slices.Values(u.InverseOffers), (*master.InverseOffer).Message)},
		endpoint.List{Name: "allocated_resources", OmitEmpty: true, Each: resourceMessages(u.Used)},
		endpoint.List{Name: "offered_resources", OmitEmpty: true, Each: resourceMessages(u.Offered)},
	)
}

// encodedOffers yields offers in protobuf, each valid until the next.
func (v *Viewer) encodedOffers(all []*master.Offer) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		var b []byte
		resources := resourceField{number: offerResources, format: refined}
		for _, o := range all {
			if b = resources.append(appendMessage(b[:0], offerMessage(o, v.State.Agent(o.Agent))), o.Resources); !yield(b) {
				return
			}
		}
	}
}

func resourceMessages(all resource.Resources) iter.Seq[proto.Message] {
	return endpoint.Messages(all.SharedOnce().All(), func(r resource.Resource) *mesos.Resource { return wire.ResourceToMesos(&r, both) })
}

// FrameworkMessage converts a framework to a message, without its offers and resources.
func (v *Viewer) FrameworkMessage(f *master.Framework) *operator.Response_GetFrameworks_Framework {
	info := f.Info()
	if info.FailoverTimeout == nil { // Mesos shows these two fields even if the framework didn't set them
		info.FailoverTimeout = proto.Float64(0)
	}
	if info.Checkpoint == nil {
		info.Checkpoint = proto.Bool(false)
	}
	m := &operator.Response_GetFrameworks_Framework{
		FrameworkInfo:    info,
		Active:           &f.Active,
		Connected:        &f.Connected,
		Recovered:        &f.Recovered,
		RegisteredTime:   Time(f.RegisteredTime),
		ReregisteredTime: Time(f.ReregisteredTime),
		UnregisteredTime: Time(f.UnregisteredTime),
		OfferConstraints: f.Constraints,
	}
	if m.ReregisteredTime == nil {
		m.ReregisteredTime = m.RegisteredTime
	}
	if m.OfferConstraints == nil {
		m.OfferConstraints = &scheduler.OfferConstraints{}
	}
	return m
}

// EncodedAgents yields agents in protobuf, each valid until the next.
func (v *Viewer) EncodedAgents(ctx context.Context, all iter.Seq[*master.Agent]) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		var b []byte
		lists := []resourceField{{number: agentTotal, format: both}, {number: agentAllocated, format: both}, {number: agentOffered, format: both}}
		for a := range all {
			b = appendMessage(protofield.AppendBytes(b[:0], agentInfo, a.Encoded), v.agentRest(ctx, a))
			for i, r := range []resource.Resources{a.Total, a.Used(), a.Offered()} {
				b = lists[i].append(b, v.Resources(ctx, r))
			}
			if !yield(b) {
				return
			}
		}
	}
}

// AgentMessage converts an agent to a message.
func (v *Viewer) AgentMessage(ctx context.Context, a *master.Agent) *operator.Response_GetAgents_Agent {
	m := &operator.Response_GetAgents_Agent{}
	for b := range v.EncodedAgents(ctx, slices.Values([]*master.Agent{a})) {
		_ = proto.Unmarshal(b, m) // it has just been encoded
	}
	return m
}

// agentRest converts an agent to a message, without its description and its resources.
func (v *Viewer) agentRest(ctx context.Context, a *master.Agent) *operator.Response_GetAgents_Agent {
	m := &operator.Response_GetAgents_Agent{
		Active:           &a.Active,
		Deactivated:      proto.Bool(a.Deactivation != nil),
		DrainInfo:        a.Deactivation.DrainInfo(),
		Version:          &a.Version,
		Pid:              proto.String(a.PID()),
		RegisteredTime:   Time(a.RegisteredTime),
		ReregisteredTime: Time(a.ReregisteredTime),
	}
	if m.DrainInfo != nil {
		m.EstimatedDrainStartTime = Time(a.Deactivation.Drain.Started)
	}
	m.ResourceProviders = v.providersOf(ctx, a)
	for _, c := range a.Capabilities {
		m.Capabilities = append(m.Capabilities, &mesos.AgentInfo_Capability{Type: c.Enum()})
	}
	return m
}

// offerMessage converts an offer to a message, without its resources.
func offerMessage(o *master.Offer, a *master.Agent) *mesos.Offer {
	m := &mesos.Offer{
		Id:             &mesos.OfferID{Value: &o.ID},
		FrameworkId:    &mesos.FrameworkID{Value: &o.Framework},
		AgentId:        &mesos.AgentID{Value: &o.Agent},
		Hostname:       proto.String(""),
		AllocationInfo: &mesos.Resource_AllocationInfo{Role: &o.Role},
	}
	if a != nil {
		m.Hostname = &a.Hostname
		m.Attributes = wire.AttributesToMesos(a.Attributes)
		m.Url, m.Unavailability = agentURL(a), master.Unavailability(a.Maintenance)
	}
	return m
}

func agentURL(a *master.Agent) *mesos.URL {
	host, port, err := net.SplitHostPort(a.HTTPAddress)
	if err != nil {
		return nil
	}
	number, _ := strconv.ParseInt(port, 10, 32)
	return &mesos.URL{
		Scheme:  proto.String("http"),
		Address: &mesos.Address{Hostname: &a.Hostname, Ip: &host, Port: proto.Int32(int32(number))},
		Path:    proto.String("/slave(1)"),
	}
}

// Time converts a time to a message, and the zero time to nil.
func Time(t time.Time) *mesos.TimeInfo {
	if t.IsZero() {
		return nil
	}
	return &mesos.TimeInfo{Nanoseconds: proto.Int64(t.UnixNano())}
}

// Seconds returns a time in seconds since 1970, and 0 for the zero time.
func Seconds(t time.Time) float64 {
	if t.IsZero() {
		return 0
	}
	return float64(t.UnixMicro()) / 1e6
}

func sorted[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
