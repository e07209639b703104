package scheduler

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/queue"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/framework"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	calls "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// The master limits a REQUEST call to 1,000 entries and 64 KiB. If a gang needs more, only part of its resources are requested.
const maxRequestEntries, maxRequestSize = 1000, 63 << 10

// request is the framework's latest REQUEST call.
type request struct {
	pieces []queue.Piece
	// current is false until a REQUEST call has been sent on this subscription.
	current bool
	// waiting is set while pieces isn't empty. It's the only field that is read outside the session's loop.
	waiting atomic.Bool
}

// sendRequest tells the master which resources the team is waiting for, if they have changed. Even an empty request
// must be sent, because otherwise the allocator assumes that the team wants its whole quota guarantee.
func (s *session) sendRequest(pieces []queue.Piece) {
	r := &s.request
	if r.current && slices.Equal(pieces, r.pieces) || s.backlog.full() {
		return
	}
	r.pieces, r.current = pieces, true
	r.waiting.Store(len(pieces) > 0)
	call, role := &calls.Call_Request{}, &mesos.Resource_AllocationInfo{Role: new(s.team.FrameworkRole())}
	for _, p := range pieces {
		entry := &mesos.Request{}
		if p.Agent != "" {
			entry.AgentId = &mesos.AgentID{Value: &p.Agent}
		}
		for n, amount := range p.Amounts[:fleet.Ports] {
			if amount > 0 {
				scalar := framework.Scalar(fleet.AmountNames[n], amount.Float())
				scalar.AllocationInfo, entry.Resources = role, append(entry.Resources, scalar)
			}
		}
		// Request ports too, or the agent's free ports could end up in another framework's offer. Only the number of ports matters.
		if count := uint64(p.Amounts[fleet.Ports].Float()); count > 0 {
			entry.Resources = append(entry.Resources, &mesos.Resource{
				Name: new("ports"), Type: mesos.Value_RANGES.Enum(), AllocationInfo: role,
				Ranges: &mesos.Value_Ranges{Range: []*mesos.Value_Range{{Begin: new(uint64(1)), End: &count}}},
			})
		}
		call.Requests = append(call.Requests, slices.Repeat([]*mesos.Request{entry}, p.Count)...)
	}
	call.Requests = call.Requests[:min(len(call.Requests), maxRequestEntries)]
	for proto.Size(call) > maxRequestSize {
		call.Requests = call.Requests[:len(call.Requests)*9/10]
	}
	s.framework.Send(&calls.Call{Type: calls.Call_REQUEST.Enum(), Request: call})
}

// watchRequest polls the role's guarantee and the request's status while the team waits for resources. It ignores errors,
// because jobs can start without either answer. Some allocators don't report a request's status at all.
func (s *session) watchRequest(ctx context.Context) error {
	for {
		if err := backoff.Sleep(ctx, time.Second); err != nil {
			return err
		}
		if !s.request.waiting.Load() {
			continue
		}
		if roles, err := s.team.ownRoles(ctx); err == nil {
			s.post(func() { s.core.Queue.SetGuarantee(unmetGuarantee(roles)) })
		}
		status, _ := s.team.requestStatus(ctx)
		s.post(func() { s.core.Queue.SetRequestStatus(status) })
	}
}

// unmetGuarantee finds the most deeply nested role that has a guarantee, and returns the unused part of that guarantee.
func unmetGuarantee(roles []roleQuota) map[string]float64 {
	var lowest roleQuota
	for _, role := range roles {
		if len(role.Quota.Guarantee) > 0 && len(role.Name) > len(lowest.Name) {
			lowest = role
		}
	}
	unmet := map[string]float64{}
	for name, amount := range lowest.Quota.Guarantee {
		unmet[name] = amount - lowest.Quota.Consumed[name]
	}
	return unmet
}

func (t *Team) requestStatus(ctx context.Context) (s queue.RequestStatus, _ error) {
	var shares struct {
		Roles []allocator.Share `json:"roles"`
	}
	if err := getJSON(ctx, t.Masters, "/shares", &shares); err != nil {
		return s, err
	}
	for _, share := range shares.Roles {
		for _, w := range share.Waiters {
			if share.Role != t.FrameworkRole() || w.Framework != t.State().Framework {
				continue
			}
			s.Offered = w.Code == "offered"
			s.Keeping, s.TakingBack = len(w.Kept) > 0, !w.Until.IsZero()
			s.Refused = slices.Contains([]allocator.ReasonCode{"backing_off", "never_fits"}, w.Code)
			s.HeldBack, s.Borrowable = fleet.AmountsOf(share.HeldBack), fleet.AmountsOf(share.Borrowable)
			for name, amount := range w.Wants {
				s.BeyondShare = s.BeyondShare || name != "ports" && amount > share.Fair[name]
			}
		}
	}
	return s, nil
}

// roleQuota is an entry of the master's list of roles.
type roleQuota struct {
	Name  string `json:"name"`
	Quota struct {
		Guarantee map[string]float64 `json:"guarantee"`
		Limit     map[string]float64 `json:"limit"`
		Consumed  map[string]float64 `json:"consumed"`
	} `json:"quota"`
}

// ownRoles returns the team's role and its ancestors.
func (t *Team) ownRoles(ctx context.Context) ([]roleQuota, error) {
	var all struct {
		Roles []roleQuota `json:"roles"`
	}
	err := getJSON(ctx, t.Masters, "/roles", &all)
	return slices.DeleteFunc(all.Roles, func(role roleQuota) bool { return !strings.HasPrefix(t.FrameworkRole()+"/", role.Name+"/") }), err
}

func getJSON(ctx context.Context, masters *leader.Client, path string, into any) error {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	response, err := masters.Do(ctx, leader.Request{Method: http.MethodGet, Path: path})
	if err != nil {
		return fmt.Errorf("get %s: %w", path, err)
	}
	data, err := leader.Read(response)
	if err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	return json.Unmarshal(data, into)
}
