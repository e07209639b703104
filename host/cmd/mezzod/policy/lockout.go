package policy

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/clusteradmin"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/authorizer/policytools"
	"github.com/mezzo-cluster/mezzo/internal/cluster/policystore"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	contract "github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// errLockOut means that a change would take away the access that the user needs to undo it.
var errLockOut = errors.New("this would lock you out")

// checkLockOut returns errLockOut if the policies loaded in t wouldn't let the caller change policies and teams.
func (c *policyCluster) checkLockOut(ctx context.Context, t *policytools.Tools, who client.Identity) error {
	r := contract.Request{Action: contract.GetEndpointWithPath, Objects: c.Endpoints(), Subject: contract.Subject{
		Principal: who.Principal, Groups: who.Groups, Claims: who.Claims, Authenticated: who.Principal != "" || len(who.Claims) > 0,
	}}
	e, err := t.Explain(ctx, contract.ExplainOptions{Request: r})
	if err != nil {
		return fmt.Errorf("check that you can still change policies and teams afterwards: %w", err)
	}
	for i, d := range e.Answer.Decisions {
		if needed := r.Objects[i].Fields; !d.Allowed {
			return fmt.Errorf("%w, so nothing was changed: %s could no longer %s %s (%s); keep yourself an administrator, or let another one make the change",
				errLockOut, cmp.Or(who.Principal, "a caller without a login"), needed["method"], needed["path"], d.Reason)
		}
	}
	return nil
}

// CheckTeamsLockOut returns an error if the proposed teams would keep the user from changing the teams again.
func CheckTeamsLockOut(cmd *cobra.Command, documents replica.Client, next team.Document) error {
	ctx, c := cmd.Context(), &policyCluster{documents: documents}
	if clusteradmin.RecoverFile(cmd) != "" {
		return nil
	}
	name, uses, err := ClusterAuthorizer(ctx, c.client())
	if err != nil || !uses.SharedTeams {
		return err
	}
	if c.State, err = policystore.Load(ctx, documents, name); err != nil {
		return err
	}
	teams, err := json.Marshal(next)
	if err != nil {
		return fmt.Errorf("encode the teams: %w", err)
	}
	if uses.Shared && c.Files != nil {
		return c.checkTeams(ctx, teams)
	}
	return c.checkTeamsWithoutPolicies(ctx, teams)
}

// checkTeamsWithoutPolicies checks for a lockout when the real policies are in a folder or a bundle, which only the
// daemons can read. It uses Mezzo's default policies as a stand-in. If the defaults lock the user out even with the
// current teams, the check proves nothing, so the change is allowed.
func (c *policyCluster) checkTeamsWithoutPolicies(ctx context.Context, next []byte) error {
	now, err := c.documents.Get(ctx, replica.Teams)
	if err != nil {
		return err
	}
	if c.Files, err = policystore.Shipped(); err != nil {
		return err
	}
	if err := c.checkTeams(ctx, now.Data); errors.Is(err, errLockOut) {
		return nil
	}
	return c.checkTeams(ctx, next)
}

func (c *policyCluster) checkTeams(ctx context.Context, teams []byte) error {
	who, err := c.client().Identity(ctx)
	if err != nil {
		return err
	}
	return c.withTools(ctx, c.Files, teams, func(t *policytools.Tools) error { return c.checkLockOut(ctx, t, who) })
}
