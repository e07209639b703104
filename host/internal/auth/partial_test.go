package auth

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// choosy needs two fields in revision 1. It records its last request.
type choosy struct {
	authorizer.Authorizer
	revision string
	last     authorizer.Request
}

func (*choosy) Filter(context.Context, authorizer.FilterRequest) (authorizer.FilterAnswer, error) {
	return authorizer.FilterAnswer{NeedsBatch: true, Revision: "1", Fields: []string{"id", "framework.name"}}, nil
}

func (c *choosy) Authorize(_ context.Context, r authorizer.Request) (authorizer.Answer, error) {
	c.last = r
	return authorizer.Answer{Revision: c.revision, Decisions: make([]authorizer.Decision, len(r.Objects))}, nil
}

func TestListsSendOnlyNeededFields(t *testing.T) {
	t.Parallel()
	objects := []Object{&Executor{ID: "e", Name: "x", Framework: &Framework{Name: "f"}}}
	for revision, want := range map[string]string{
		"1": "true map[framework:map[name:f] id:e]",
		"2": "false map[framework:map[name:f user:root] id:e name:x]", // the policies have changed meanwhile
	} {
		a := &choosy{revision: revision}
		v, _ := NewControl(a).View(t.Context(), Anonymous, authorizer.ViewExecutor)
		_ = slices.Collect(Select(t.Context(), v, slices.Values(objects), func(o Object) Object { return o }))
		if got := fmt.Sprint(a.last.Filtering, a.last.Objects[0].Fields); got != want {
			t.Errorf("revision %s: got %s, want %s", revision, got, want)
		}
	}
}
