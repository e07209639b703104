package masterapi

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/api/document"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/view"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/host/internal/master/quota"
	"github.com/mezzo-cluster/mezzo/internal/conversion"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	operator "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
	quotav1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/quota"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

var quotaCalls = []call{
	{kind: operator.Call_GET_QUOTA, path: "/quota", method: http.MethodGet, list: listQuotas, document: writeQuotas},
	{kind: operator.Call_UPDATE_QUOTA, needs: "update_quota", change: updateQuota},
	{kind: operator.Call_SET_QUOTA, needs: "set_quota", change: setQuota, path: "/quota", method: http.MethodPost, body: "set_quota.quota_request"},
	{kind: operator.Call_REMOVE_QUOTA, needs: "remove_quota", change: removeQuota, path: "/quota", method: http.MethodDelete, body: "remove_quota.role"},
}

func listQuotas(ctx context.Context, v *view.Viewer) endpoint.Part {
	roles := slices.Values(v.WithQuota(ctx))
	return endpoint.Part{Name: "get_quota", Parts: []endpoint.Part{{Name: "status", Lists: []endpoint.List{
		{Name: "infos", OmitEmpty: true, Each: endpoint.Messages(roles, v.QuotaInfo)},
		{Name: "configs", OmitEmpty: true, Each: endpoint.Messages(roles, v.QuotaConfig)},
	}}}}
}

func writeQuotas(ctx context.Context, doc *document.Writer, v *view.Viewer, _ url.Values) {
	doc.Begin("")
	for _, list := range listQuotas(ctx, v).Parts[0].Lists {
		doc.BeginList(string(list.Name))
		for m := range list.Each {
			doc.Proto("", m)
		}
		doc.EndList()
	}
	doc.End()
}

// rolesTarget returns the target of a call that changes roles. changes describes each role's for the audit log.
func rolesTarget(action authorizer.Action, changes map[string]string, plan func(*master.State) (master.ChangeRoles, error)) (*target, error) {
	if len(changes) == 0 { // no policy would be asked
		return nil, endpoint.BadRequest("The request names no role")
	}
	var ev master.ChangeRoles
	need, names := view.Permission{Action: action}, slices.Sorted(maps.Keys(changes))
	for i, role := range names {
		need.Objects, names[i] = append(need.Objects, &auth.Role{Name: role}), fmt.Sprintf("role %s (%s)", auth.ID(role), changes[role])
	}
	return &target{
		name: display.List(names), needs: []view.Permission{need},
		plan: func(s *master.State) (err error) {
			ev, err = plan(s)
			return err
		},
		event: func(principal string, reply master.ReplyID) master.Event {
			ev.Principal, ev.Reply = principal, reply
			return ev
		},
	}, nil
}

// readQuotas checks the quotas of a call, and describes them.
func readQuotas(configs ...*quotav1.QuotaConfig) (all quota.Set, texts map[string]string, err error) {
	if len(configs) > quota.MaxRoles {
		return nil, nil, fmt.Errorf("%d roles exceed the limit of %d", len(configs), quota.MaxRoles)
	}
	all, texts = quota.Set{}, map[string]string{}
	for _, c := range configs {
		role := c.GetRole()
		switch err := resource.ValidateRole(role); {
		case err != nil:
			return nil, nil, fmt.Errorf("'QuotaConfig.role' is invalid: %w", err)
		case texts[role] != "":
			return nil, nil, fmt.Errorf("role '%s' is listed twice", role)
		case max(len(c.GetGuarantees()), len(c.GetLimits())) > quota.MaxNames:
			return nil, nil, fmt.Errorf("role '%s' has more than %d kinds of resources", role, quota.MaxNames)
		}
		guarantees, limits := numbers(c.GetGuarantees()), numbers(c.GetLimits())
		if all[role], err = quota.New(guarantees, limits); err != nil {
			return nil, nil, err
		}
		texts[role] = fmt.Sprintf("guarantees {%s}, limits {%s}", quota.Text(guarantees), quota.Text(limits))
	}
	return all, texts, nil
}

func numbers(in map[string]*mesos.Value_Scalar) map[string]float64 {
	out := map[string]float64{}
	for name, amount := range in {
		out[name] = amount.GetValue()
	}
	return out
}

func updateQuota(_ *master.State, c *operator.Call) (*target, error) {
	const invalid = "Invalid QuotaConfig: %v"
	changes, texts, err := readQuotas(c.GetUpdateQuota().GetQuotaConfigs()...)
	if err != nil {
		return nil, endpoint.BadRequest(invalid, err)
	}
	return rolesTarget(authorizer.UpdateQuotaWithConfig, texts, func(s *master.State) (master.ChangeRoles, error) {
		ev, err := s.ChangeQuotas(changes, c.GetUpdateQuota().GetForce())
		if err != nil {
			return ev, endpoint.BadRequest(invalid, err)
		}
		return ev, nil
	})
}

// setQuota gives a role without a quota the same amounts as guarantees and as limits.
func setQuota(_ *master.State, c *operator.Call) (*target, error) {
	const invalid = "Failed to validate set quota request: %v"
	r := c.GetSetQuota().GetQuotaRequest() //nolint:staticcheck // older tools use it
	if n := len(r.GetGuarantee()); n == 0 || n > quota.MaxNames {
		return nil, endpoint.BadRequest(invalid, fmt.Sprintf("'guarantee' must have 1 to %d resources", quota.MaxNames))
	}
	if conversion.Parts(r.GetGuarantee()) > conversion.MaxParts {
		return nil, endpoint.BadRequest(invalid, "'guarantee' is too large: it must have only plain, unreserved scalars")
	}
	amounts := map[string]*mesos.Value_Scalar{}
	for _, x := range r.GetGuarantee() {
		one, err := wire.FromMesos([]*mesos.Resource{x})
		if err != nil || x.GetScalar() == nil || x.GetDisk() != nil || !one.Unreserved().NonRevocable().Equal(one) || amounts[x.GetName()] != nil {
			return nil, endpoint.BadRequest(invalid, fmt.Sprintf("%.64q must be a plain, unreserved scalar, and be listed once", x.GetName()))
		}
		amounts[x.GetName()] = x.GetScalar()
	}
	changes, texts, err := readQuotas(&quotav1.QuotaConfig{Role: r.Role, Guarantees: amounts, Limits: amounts})
	if err != nil {
		return nil, endpoint.BadRequest(invalid, err)
	}
	return rolesTarget(authorizer.UpdateQuota, texts, func(s *master.State) (master.ChangeRoles, error) {
		ev, err := s.ChangeQuotas(changes, r.GetForce())
		switch _, found := s.Roles().Quotas[r.GetRole()]; {
		case found:
			return ev, endpoint.BadRequest(invalid, fmt.Sprintf("role '%s' already has a quota; change it with UPDATE_QUOTA", r.GetRole()))
		case errors.Is(err, quota.ErrCapacity):
			return ev, endpoint.Errorf(http.StatusConflict, invalid, err)
		case err != nil:
			return ev, endpoint.BadRequest(invalid, err)
		}
		return ev, nil
	})
}

func removeQuota(_ *master.State, c *operator.Call) (*target, error) {
	role := c.GetRemoveQuota().GetRole() //nolint:staticcheck // older tools use it
	changes, texts, err := readQuotas(&quotav1.QuotaConfig{Role: &role})
	if err != nil {
		return nil, endpoint.BadRequest("Failed to remove quota: %v", err)
	}
	return rolesTarget(authorizer.UpdateQuota, texts, func(s *master.State) (master.ChangeRoles, error) {
		if _, found := s.Roles().Quotas[role]; !found {
			return master.ChangeRoles{}, endpoint.BadRequest("Failed to remove quota for path '/master/quota/%s': Role '%[1]s' has no quota set", role)
		}
		return s.ChangeQuotas(changes, true)
	})
}
