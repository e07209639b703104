package plugintest

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/authorizerconv"
	authorizerv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/authorizer/v1"
)

func probeAuthorizer(ctx context.Context, conn grpc.ClientConnInterface) error {
	_, err := authorizerv1.NewAuthorizerServiceClient(conn).Filter(ctx, &authorizerv1.FilterRequest{
		Subject: &authorizerv1.Subject{}, Action: string(authorizer.ViewTask),
	})
	return err
}

// authorizerPlugin is a configured authorizer.
type authorizerPlugin struct {
	*plugin
	client authorizerv1.AuthorizerServiceClient
}

func (b *bench) authorizer(dataDir string) *authorizerPlugin {
	p := b.ready(dataDir)
	return &authorizerPlugin{plugin: p, client: authorizerv1.NewAuthorizerServiceClient(p.conn)}
}

// ask calls Authorize and checks the answer. If the call fails, the check ends.
func (p *authorizerPlugin) ask(r authorizer.Request) authorizer.Answer {
	b := p.bench
	request, err := authorizerconv.RequestToProto(r)
	if err != nil {
		b.fatalf("%v", err)
	}
	ctx, cancel := b.call()
	defer cancel()
	response, err := p.client.Authorize(ctx, request)
	if err != nil {
		b.fatalf("Authorize %s on %d objects: %v", r.Action, len(r.Objects), err)
	}
	answer := authorizerconv.AnswerFromProto(response)
	if want := max(1, len(r.Objects)); len(answer.Decisions) != want {
		b.fatalf("Authorize %s on %d objects returns %d decisions, want %d", r.Action, len(r.Objects), len(answer.Decisions), want)
	}
	if answer.Revision == "" {
		b.errorf("the answer to Authorize %s has no revision", r.Action)
	}
	return answer
}

func (p *authorizerPlugin) filter(s authorizer.Subject, a authorizer.Action) authorizer.FilterAnswer {
	b := p.bench
	ctx, cancel := b.call()
	defer cancel()
	response, err := p.client.Filter(ctx, &authorizerv1.FilterRequest{Subject: authorizerconv.SubjectToProto(s), Action: string(a)})
	if err != nil {
		b.fatalf("Filter %s: %v", a, err)
	}
	answer, err := authorizerconv.FilterFromProto(response)
	if err != nil {
		b.fatalf("decode the answer to Filter %s: %v", a, err)
	}
	if answer.NeedsBatch && answer.Why == "" {
		b.errorf("the answer to Filter %s has an empty needs_batch; it should say which part of the policy is the cause", a)
	}
	if answer.Revision == "" {
		b.errorf("the answer to Filter %s has no revision", a)
	}
	return answer
}

// actions returns those that the plugin must decide about. It may refuse the ones about local volumes, plugins, settings, identities,
// jobs, the network and the steps of machines as unknown, because the first release of the contract didn't have them.
func (p *authorizerPlugin) actions() []authorizer.ActionInfo {
	laterKinds := []authorizer.Kind{authorizer.LocalVolumeKind, authorizer.PluginKind, authorizer.IdentityKind, authorizer.SettingKind}
	laterActions := []authorizer.Action{
		authorizer.ExposePort, authorizer.RunFrontDoor, authorizer.UpgradeCluster, authorizer.RebootCluster, authorizer.RotateCluster,
	}
	return slices.DeleteFunc(authorizer.Actions(), func(a authorizer.ActionInfo) bool {
		if !slices.Contains(laterKinds, a.Object) && !a.Object.OfScheduler() && !slices.Contains(laterActions, a.Action) {
			return false
		}
		ctx, cancel := p.bench.call()
		defer cancel()
		_, err := p.client.Filter(ctx, &authorizerv1.FilterRequest{Subject: authorizerconv.SubjectToProto(subjects()[1]), Action: string(a.Action)})
		return status.Code(err) == codes.InvalidArgument
	})
}

func subjects() []authorizer.Subject {
	return []authorizer.Subject{
		{},
		{Principal: "alice", Authenticated: true},
		{Principal: "nobody-of-this-name", Authenticated: true},
		{Claims: map[string]string{"cid": "container-1"}, Authenticated: true},
	}
}

// objects returns objects of a kind: one without fields, and two with values in all fields.
func objects(kind authorizer.Kind) []authorizer.Object {
	out := []authorizer.Object{{Kind: kind, Fields: map[string]any{}}}
	for _, value := range []string{"alice", "kit"} {
		out = append(out, authorizer.Object{Kind: kind, Fields: fields(kind, value, 0)})
	}
	return out
}

func fields(kind authorizer.Kind, value string, depth int) map[string]any {
	out := map[string]any{}
	info, ok := authorizer.KindByName(kind)
	if !ok || depth > 3 {
		return out
	}
	for _, f := range info.Fields {
		switch f.Type {
		case authorizer.FieldString:
			out[f.Name] = value
		case authorizer.FieldNumber:
			out[f.Name] = float64(len(value))
		case authorizer.FieldBool:
			out[f.Name] = len(value)%2 == 0
		case authorizer.FieldStrings:
			out[f.Name] = []any{value, "other"}
		case authorizer.FieldMap:
			out[f.Name] = map[string]any{"key": value}
		case authorizer.FieldNumbers:
			out[f.Name] = map[string]any{"cpus": float64(len(value))}
		case authorizer.FieldObject:
			out[f.Name] = fields(f.Kind, value, depth+1)
		}
	}
	return out
}

func checkDecide(b *bench) {
	p := b.authorizer(b.dataDir())
	for _, s := range subjects() {
		for n := range 4 {
			p.ask(authorizer.Request{Subject: s, Action: authorizer.RunTask, Objects: objects(authorizer.TaskKind)[:min(n, 3)]})
		}
	}
	many := make([]authorizer.Object, 1000)
	for i := range many {
		many[i] = objects(authorizer.TaskKind)[i%3]
	}
	p.ask(authorizer.Request{Subject: subjects()[1], Action: authorizer.ViewTask, Objects: many})
}

// checkLarge sends a request of more than 4 MiB, the default limit of gRPC servers.
func checkLarge(b *bench) {
	p := b.authorizer(b.dataDir())
	large := objects(authorizer.TaskKind)[1]
	large.Fields["labels"] = map[string]any{"large": strings.Repeat("x", 8<<10)}
	p.ask(authorizer.Request{Subject: subjects()[1], Action: authorizer.RunTask, Objects: slices.Repeat([]authorizer.Object{large}, 1000)})
}

func checkActions(b *bench) {
	p := b.authorizer(b.dataDir())
	for _, a := range p.actions() {
		for _, s := range subjects() {
			r := authorizer.Request{Subject: s, Action: a.Action, Objects: objects(a.Object)}
			first := p.ask(r)
			again := p.ask(r)
			if first.ValidUntil.After(time.Now()) && first.Revision == again.Revision {
				for i := range first.Decisions {
					if first.Decisions[i].Allowed != again.Decisions[i].Allowed {
						b.errorf("%s by %q on %v: a second request gets a different answer, although the first one is valid until %v", a.Action, s.Principal, r.Objects[i].Fields, first.ValidUntil)
					}
				}
			}
		}
	}
}

// checkFilter compares the predicates of Filter with the decisions of Authorize.
func checkFilter(b *bench) {
	p := b.authorizer(b.dataDir())
	for _, a := range p.actions() {
		for _, s := range subjects() {
			filter := p.filter(s, a.Action)
			if filter.NeedsBatch {
				continue
			}
			os := objects(a.Object)
			answer := p.ask(authorizer.Request{Subject: s, Action: a.Action, Objects: os})
			if answer.Revision != filter.Revision {
				continue // the policy has changed in the meantime
			}
			for i, o := range os {
				if holds := filter.Predicate.Eval(authorizer.FieldsOf(o.Fields)); holds != answer.Decisions[i].Allowed {
					b.errorf("%s by %q on %v: Filter's predicate is %v, but Authorize's decision is %v", a.Action, s.Principal, o.Fields, holds, answer.Decisions[i].Allowed)
				}
			}
		}
	}
}

// revision opens a stream of revisions and returns the first one.
func (p *authorizerPlugin) revision() string {
	b := p.bench
	ctx, cancel := context.WithCancel(b.ctx)
	defer cancel()
	timer := time.AfterFunc(b.Timeout, cancel)
	defer timer.Stop()
	stream, err := p.client.Revisions(ctx, &authorizerv1.RevisionsRequest{})
	if err != nil {
		b.fatalf("Revisions: %v", err)
	}
	first, err := stream.Recv()
	if err != nil {
		b.fatalf("Revisions doesn't send the current revision: %v", err)
	}
	cancel()
	if _, err := stream.Recv(); status.Code(err) != codes.Canceled {
		b.errorf("Revisions ends with %v after it was cancelled, want CANCELLED", err)
	}
	return first.GetRevision()
}

func checkRevisions(b *bench) {
	p := b.authorizer(b.dataDir())
	revision := p.revision()
	if answer := p.ask(authorizer.Request{Action: authorizer.RunTask}); answer.Revision != revision {
		b.errorf("the revision is %q in Revisions, but %q in the answer to Authorize", revision, answer.Revision)
	}
}

func checkConcurrent(b *bench) {
	p := b.authorizer(b.dataDir())
	request, err := authorizerconv.RequestToProto(authorizer.Request{
		Subject: subjects()[1], Action: authorizer.RunTask, Objects: objects(authorizer.TaskKind),
	})
	if err != nil {
		b.fatalf("%v", err)
	}
	var askers sync.WaitGroup
	for range 20 {
		askers.Go(func() {
			for range 10 {
				ctx, cancel := b.call()
				if _, err := p.client.Authorize(ctx, request); err != nil {
					b.errorf("one of 20 concurrent calls to Authorize: %v", err)
				}
				cancel()
			}
		})
	}
	askers.Wait()
}

func checkAuthorizerCancel(b *bench) {
	p := b.authorizer(b.dataDir())
	request, err := authorizerconv.RequestToProto(authorizer.Request{Action: authorizer.RunTask, Objects: objects(authorizer.TaskKind)})
	if err != nil {
		b.fatalf("%v", err)
	}
	for i := range 20 {
		ctx, cancel := context.WithTimeout(b.ctx, time.Duration(i)*100*time.Microsecond)
		_, err := p.client.Authorize(ctx, request)
		cancel()
		if !known(err) {
			b.errorf("a cancelled Authorize fails with %v, which isn't one of the contract's error codes", err)
		}
	}
	p.stillAlive("cancelled calls")
	p.ask(authorizer.Request{Action: authorizer.RunTask})
}

func checkBadQuestions(b *bench) {
	p := b.authorizer(b.dataDir())
	for what, request := range map[string]*authorizerv1.AuthorizeRequest{
		"nothing":           {},
		"no subject":        {Action: "run_task"},
		"an unknown action": {Subject: &authorizerv1.Subject{}, Action: "an_action_that_does_not_exist"},
		"an unknown kind":   {Subject: &authorizerv1.Subject{}, Action: "run_task", Objects: []*authorizerv1.Object{{Kind: "no_such_kind"}}},
		"an empty object":   {Subject: &authorizerv1.Subject{}, Action: "run_task", Objects: []*authorizerv1.Object{{}}},
	} {
		ctx, cancel := b.call()
		response, err := p.client.Authorize(ctx, request)
		cancel()
		switch {
		case err != nil && !known(err):
			b.errorf("a request with %s fails with %v, which isn't one of the contract's error codes", what, err)
		case err == nil && len(response.GetDecisions()) != max(1, len(request.GetObjects())):
			b.errorf("a request with %s gets %d decisions, want %d or an error", what, len(response.GetDecisions()), max(1, len(request.GetObjects())))
		}
	}
	p.stillAlive("invalid requests")
}

func checkAuthorizerRestart(b *bench) {
	dir := b.dataDir()
	first := b.authorizer(dir)
	before := first.revision()
	first.kill()
	second := b.authorizer(dir)
	if after := second.revision(); after != before {
		b.errorf("the revision was %q before a restart and is %q after it, although the policy is the same", before, after)
	}
}
