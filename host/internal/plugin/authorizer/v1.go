package authorizer

import (
	"context"
	"fmt"

	"google.golang.org/grpc"

	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	contract "github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/authorizerconv"
	authorizerv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/authorizer/v1"
)

// Limits on an authorizer's answers, in bytes.
const (
	maxReason   = 4 << 10 // the rest is cut off
	maxRevision = 1 << 10
	maxProblem  = 64 << 10
)

// Authorizer calls an authorizer plugin. It is safe for concurrent use.
type Authorizer struct {
	// Disconnected is called when Revisions loses the plugin. It may be nil.
	Disconnected func()

	plugin *plugin.Plugin
	client authorizerv1.AuthorizerServiceClient
	watch  authorizerv1.AuthorizerServiceClient
}

var _ contract.Authorizer = (*Authorizer)(nil)

// New returns the client of a plugin of kind authorizer.
func New(p *plugin.Plugin) *Authorizer {
	return &Authorizer{
		plugin: p,
		client: authorizerv1.NewAuthorizerServiceClient(p.Conn()),
		watch:  authorizerv1.NewAuthorizerServiceClient(p.WaitingConn()),
	}
}

// IsOPA reports whether the plugin is authorizer-opa.
func (a *Authorizer) IsOPA() bool {
	d := a.plugin.Description()
	return d != nil && d.Name == "opa"
}

// Authorize asks whether a request's objects are allowed. The answer has a decision for each of them, or one if there
// are none.
func (a *Authorizer) Authorize(ctx context.Context, r contract.Request) (contract.Answer, error) {
	request, err := authorizerconv.RequestToProto(r)
	if err != nil {
		return contract.Answer{}, err
	}
	response, err := a.client.Authorize(ctx, request)
	if err != nil {
		return contract.Answer{}, a.plugin.Wrap(err)
	}
	answer := authorizerconv.AnswerFromProto(response)
	if err := CheckAnswer(a.plugin, r, &answer); err != nil {
		return contract.Answer{}, err
	}
	return answer, nil
}

// CheckAnswer checks that an answer fits the request, and cuts off long reasons.
func CheckAnswer(p *plugin.Plugin, r contract.Request, answer *contract.Answer) error {
	if want := max(1, len(r.Objects)); len(answer.Decisions) != want {
		return p.Bug("%d decisions about %d objects", len(answer.Decisions), want)
	}
	for i := range answer.Decisions {
		answer.Decisions[i].Reason = display.Excerpt(answer.Decisions[i].Reason, maxReason)
	}
	return CheckRevision(p, answer.Revision)
}

// Filter asks for a predicate that tells which objects the subject may use with the action.
func (a *Authorizer) Filter(ctx context.Context, r contract.FilterRequest) (contract.FilterAnswer, error) {
	response, err := a.client.Filter(ctx, &authorizerv1.FilterRequest{Subject: authorizerconv.SubjectToProto(r.Subject), Action: string(r.Action)})
	if err != nil {
		return contract.FilterAnswer{}, a.plugin.Wrap(err)
	}
	answer, err := authorizerconv.FilterFromProto(response)
	if err != nil {
		return contract.FilterAnswer{}, a.plugin.Bug("invalid filter: %w", err)
	}
	if err := CheckRevision(a.plugin, answer.Revision); err != nil {
		return contract.FilterAnswer{}, err
	}
	answer.Why = display.Excerpt(answer.Why, maxReason)
	return answer, nil
}

// Revisions calls emit with the policy's revision and with each later one, across restarts of the plugin. After a
// restart it emits the current revision again. It returns the error of ctx when ctx ends, or that of emit.
func (a *Authorizer) Revisions(ctx context.Context, _ contract.RevisionsRequest, emit func(contract.Revision) error) error {
	return plugin.Follow(ctx, func() (done bool, err error) {
		stream, err := a.watch.Revisions(ctx, &authorizerv1.RevisionsRequest{})
		if err != nil {
			return false, nil
		}
		if err = a.emitAll(stream, emit); a.Disconnected != nil {
			a.Disconnected()
		}
		return err != nil, err
	})
}

// emitAll emits the revisions of one stream. It only returns emit's error: policies have no end, so the stream must be
// reopened whatever ended it.
func (a *Authorizer) emitAll(stream grpc.ServerStreamingClient[authorizerv1.RevisionsResponse], emit func(contract.Revision) error) error {
	for {
		response, err := stream.Recv()
		if err != nil {
			return nil
		}
		revision := authorizerconv.RevisionFromProto(response)
		if CheckRevision(a.plugin, revision.ID) != nil {
			continue
		}
		revision.Problem = display.Excerpt(revision.Problem, maxProblem)
		a.report(revision)
		if err := emit(revision); err != nil {
			return err
		}
	}
}

// report sets or clears the plugin's problem: new policies that it rejected. A failing decision log is only a warning, or an outage of
// the server that receives it would make all masters unhealthy.
func (a *Authorizer) report(r contract.Revision) {
	warning := ""
	if r.LogProblem != "" {
		warning = "decisions aren't reaching the decision log: " + display.Excerpt(r.LogProblem, maxProblem)
	}
	a.plugin.Warn(warning)
	if r.Problem == "" || r.ID == contract.NoPolicy {
		a.plugin.Report(r.Problem)
		return
	}
	a.plugin.Report(fmt.Sprintf("new policies rejected; still using revision %s: %s", r.ID, r.Problem))
}

// CheckRevision returns an error if a plugin has answered with an invalid revision.
func CheckRevision(p *plugin.Plugin, id string) error {
	if id == "" || len(id) > maxRevision {
		return p.Bug("revision %.40q is empty or too long", id)
	}
	return nil
}
