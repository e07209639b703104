package sim

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/internal/conversion"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/resourceprovider"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// provider is a resource provider that makes disks from a pool. Its connection can break before and after it has acted.
type provider struct {
	total      resource.Resources // empty if the machine has none
	ended      []agent.ProviderStatus
	connection int // odd while it's subscribed
}

const providerID = "storage"

func pool(size resource.Scalar) resource.Resource {
	return resource.Resource{
		Name: "disk", Scalar: size, Provider: providerID, Disk: &resource.Disk{Source: &resource.DiskSource{Type: resource.DiskRaw, Profile: "fast"}},
	}
}

func newProvider(w *world) (x provider) {
	if !w.plan.saturated && w.chance(0.25) {
		x.total = sum(x.total, pool(30_000))
	}
	return x
}

func (p *process) subscribeProvider() {
	x := &p.m.disk.provider
	if p.dead || x.total.IsEmpty() {
		return
	}
	x.connection += 1 + x.connection%2
	p.post(agent.ProviderChanged{Operations: slices.Clone(x.ended), Provider: agent.Provider{
		Info:  &mesos.ResourceProviderInfo{Id: &mesos.ResourceProviderID{Value: new(providerID)}, Type: new("sim"), Name: new(providerID)},
		Total: x.total, Version: fmt.Append(nil, x.connection),
	}})
}

func (p *process) tellProvider(e agent.SendProvider) {
	x := &p.m.disk.provider
	if !p.alive() || x.connection%2 == 0 {
		return
	}
	connection := x.connection
	p.w.after(200*time.Millisecond, func() { // always the same delay, so that events stay in order
		if p.dead || x.connection != connection || p.providerBreaks() {
			return
		}
		for _, s := range x.handle(e.Event) {
			if p.providerBreaks() {
				return
			}
			p.post(s)
		}
	})
}

func (p *process) providerBreaks() bool {
	if p.w.calm || !p.w.chance(0.1) {
		return false
	}
	p.m.disk.provider.connection++
	p.post(agent.ProviderLeft{ID: providerID})
	p.w.after(p.w.between(0, time.Second), p.subscribeProvider)
	return true
}

func (x *provider) handle(e *resourceprovider.Event) (answers []agent.ProviderStatus) {
	x.ended = slices.DeleteFunc(x.ended, func(s agent.ProviderStatus) bool {
		return bytes.Equal(s.Status, e.GetAcknowledgeOperationStatus().GetStatusUuid().GetValue())
	})
	s := agent.ProviderStatus{Provider: providerID, State: mesos.OperationState_OPERATION_DROPPED}
	for _, uuid := range e.GetReconcileOperations().GetOperationUuids() {
		s.Operation = uuid.GetValue()
		answers = append(answers, s)
	}
	op := e.GetApplyOperation()
	if s.Operation = op.GetOperationUuid().GetValue(); op == nil {
		return answers
	}
	if string(op.GetResourceVersionUuid().GetValue()) == fmt.Sprint(x.connection) {
		c, _ := conversion.Of(op.GetInfo())
		made := pool(c.From.Amount("disk"))
		if op.GetInfo().GetCreateDisk() != nil {
			made.Disk.Source.Type, made.Disk.Source.ID = resource.DiskBlock, hex.EncodeToString(s.Operation)
		}
		rest, err := x.total.Sub(c.From.Unallocate())
		if err != nil {
			panic("sim: a provider is asked to use storage twice: " + err.Error())
		}
		s.State, s.Status, s.Converted = mesos.OperationState_OPERATION_FINISHED, s.Operation, sum(s.Converted, made)
		x.total, x.ended = sum(rest, made), append(x.ended, s)
	}
	return append(answers, s)
}

// changeDisk creates or destroys a disk of a provider.
func (s *client) changeDisk(left resource.Resources, _ string) *mesos.Offer_Operation {
	r, ok := s.pick(left, func(r resource.Resource) bool { return r.Provider != "" })
	switch {
	case !ok || s.w.chance(0.6):
		return nil
	case r.IsWhole():
		return &mesos.Offer_Operation{Type: mesos.Offer_Operation_DESTROY_DISK.Enum(), DestroyDisk: &mesos.Offer_Operation_DestroyDisk{Source: onWire(r)[0]}}
	}
	return &mesos.Offer_Operation{Type: mesos.Offer_Operation_CREATE_DISK.Enum(), CreateDisk: &mesos.Offer_Operation_CreateDisk{
		Source: onWire(pool(min(r.Scalar, 10_000)))[0], TargetType: mesos.Resource_DiskInfo_Source_BLOCK.Enum(),
	}}
}
