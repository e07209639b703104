package view

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/internal/conversion"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Permission is something that a caller must be allowed to do with each of some objects.
type Permission struct {
	Action  authorizer.Action
	Objects []auth.Object
}

// resizes has the values of auth.Resource.Resize.
var resizes = map[mesos.Offer_Operation_Type]string{mesos.Offer_Operation_GROW_VOLUME: "grow", mesos.Offer_Operation_SHRINK_VOLUME: "shrink"}

// Permissions returns what somebody needs to be allowed for an operation on an agent. The framework is nil for an operator.
// An invalid operation needs nothing, because it does nothing.
func Permissions(op *mesos.Offer_Operation, agent string, f *auth.Framework) []Permission {
	c, err := conversion.Of(op)
	if err != nil {
		return nil
	}
	var out []Permission
	need := func(action authorizer.Action, resources []resource.Resource) {
		p := Permission{Action: action}
		for _, r := range resources {
			p.Objects = append(p.Objects, &auth.Resource{Resource: r, Resize: resizes[op.GetType()], Agent: agent, Framework: f})
		}
		if len(resources) > 0 {
			out = append(out, p)
		}
	}
	switch from := slices.Collect(c.From.All()); op.GetType() {
	case mesos.Offer_Operation_CREATE:
		need(authorizer.CreateVolume, slices.Collect(c.To.All()))
	case mesos.Offer_Operation_DESTROY:
		need(authorizer.DestroyVolume, from)
	case mesos.Offer_Operation_GROW_VOLUME, mesos.Offer_Operation_SHRINK_VOLUME:
		volumes := slices.Collect(c.From.PersistentVolumes().All()) // there is one
		for i := range volumes {
			for resized := range c.To.PersistentVolumes().All() {
				volumes[i].Scalar = resized.Scalar
			}
		}
		need(authorizer.ResizeVolume, volumes)
	case mesos.Offer_Operation_CREATE_DISK:
		need(diskAction("create", op.GetCreateDisk().GetTargetType()), from)
	case mesos.Offer_Operation_DESTROY_DISK:
		need(diskAction("destroy", from[0].DiskType()), from)
	default:
		removed, added := c.Steps(op)
		need(authorizer.ReserveResources, added)
		need(authorizer.UnreserveResources, removed)
	}
	return out
}

// diskAction returns an action such as authorizer.CreateMountDisk.
func diskAction(verb string, kind fmt.Stringer) authorizer.Action {
	return authorizer.Action(verb + "_" + strings.ToLower(kind.String()) + "_disk")
}

// Operations yields the operations that the caller may see: those of a hidden framework are hidden, and so are those on
// resources of hidden roles.
func (v *Viewer) Operations(ctx context.Context) iter.Seq[*master.Operation] {
	if v.frameworks.All() && v.roles.All() {
		return v.State.Operations()
	}
	return func(yield func(*master.Operation) bool) {
		for o := range v.State.Operations() {
			if v.operation(ctx, o) && !yield(o) {
				return
			}
		}
	}
}

func (v *Viewer) operation(ctx context.Context, o *master.Operation) bool {
	if o.Framework != "" && !v.frameworks.All() {
		f := v.State.Framework(o.Framework)
		if !o.BelongsTo(f) || !v.frameworks.Allows(ctx, FrameworkObject(f)) {
			return false
		}
	}
	c, err := conversion.Of(o.Info())
	return err == nil && v.Resources(ctx, c.From).Equal(c.From) && v.Resources(ctx, c.To).Equal(c.To)
}

// OperationMessage converts an operation to a message.
func OperationMessage(o *master.Operation) *mesos.Operation {
	m := &mesos.Operation{AgentId: &mesos.AgentID{Value: &o.Agent}, Info: o.Info(), LatestStatus: o.Status(), Uuid: &mesos.UUID{Value: o.UUID[:]}}
	if o.Framework != "" {
		m.FrameworkId = &mesos.FrameworkID{Value: proto.String(o.Framework)}
	}
	if o.StatusUUID != [16]byte{} {
		m.LatestStatus.Uuid = &mesos.UUID{Value: o.StatusUUID[:]}
		m.Statuses = []*mesos.OperationStatus{m.LatestStatus}
	}
	return m
}
