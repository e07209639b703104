package auth

import (
	"context"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// Shadow reports the decisions on which the authorizer's shadow policies, if any, disagree with its active policies.
// The report isn't filtered: it includes the objects of all principals.
func (c *Control) Shadow(ctx context.Context) (authorizer.ShadowReport, error) {
	s, ok := c.auth.(authorizer.Shadower)
	if !ok {
		return authorizer.ShadowReport{}, nil
	}
	report, err := s.Shadow(ctx, authorizer.ShadowRequest{})
	if err != nil {
		return report, unavailable(ctx, err)
	}
	return report, nil
}

// Input returns the policy input for a decision, in the decision log's format.
func Input(who Principal, action authorizer.Action, o Object) map[string]any {
	s := subject(who)
	return map[string]any{
		"subject": map[string]any{"principal": s.Principal, "authenticated": s.Authenticated, "groups": s.Groups, "claims": s.Claims},
		"action":  action, "kind": o.Kind(), "object": fieldMap(o),
	}
}
