package opa

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/open-policy-agent/opa/v1/ast"
	"github.com/open-policy-agent/opa/v1/rego"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// errCatchAll means that no filter can be built, because the decision combines several evaluations.
var errCatchAll = errors.New("a catch-all rule allows change_cluster only to those who may write all documents")

// guardedDocuments have a name that no rule lists, and those of the documents with which one can take over a cluster from init.
var guardedDocuments = []string{
	"unknown/unknown", "opa/policies", "mezzo/logins", "mezzo/teams", "mezzo/ca", "mezzo/tokens", "mezzo/revoked", "mezzo/identity",
}

// decideClusterChange decides change_cluster. Whoever changes the cluster's file is root on every machine. So a rule such as
// "ops may do everything", which may be older than that action, doesn't give it to somebody whom other rules keep from a document.
func (p *policy) decideClusterChange(
	ctx context.Context, subject *ast.Term, o authorizer.Object, opts ...rego.EvalOption,
) (authorizer.Decision, error) {
	named, errNamed := p.evaluate(ctx, subject, authorizer.ChangeCluster, o, opts...)
	unnamed, errUnnamed := p.evaluate(ctx, subject, unnamedAction, authorizer.Object{Kind: "unknown", Fields: o.Fields})
	if err := errors.Join(errNamed, errUnnamed); err != nil {
		return authorizer.Decision{}, err
	}
	decision := p.conclude(ctx, subject, authorizer.ChangeCluster, o, named)
	if !decision.Allowed || !unnamed.allow {
		return decision, nil
	}
	for _, name := range guardedDocuments {
		write := authorizer.Object{Kind: authorizer.EndpointKind, Fields: map[string]any{"method": http.MethodPost, "path": "/documents/" + name}}
		d, err := p.decideOn(ctx, subject, authorizer.GetEndpointWithPath, write)
		if err != nil || !d.Allowed {
			return authorizer.Decision{Reason: fmt.Sprintf("%v, and %s is refused", errCatchAll, write.Fields["path"])}, err
		}
	}
	return decision, nil
}
