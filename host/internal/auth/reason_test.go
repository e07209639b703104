package auth

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// wordy denies everything at length, and can't filter.
type wordy struct{ authorizer.Authorizer }

func (wordy) Filter(context.Context, authorizer.FilterRequest) (authorizer.FilterAnswer, error) {
	return authorizer.FilterAnswer{NeedsBatch: true}, nil
}

func (wordy) Authorize(_ context.Context, r authorizer.Request) (authorizer.Answer, error) {
	return authorizer.Answer{Decisions: slices.Repeat([]authorizer.Decision{{Reason: strings.Repeat("no", 2000)}}, len(r.Objects))}, nil
}

func TestReasonsAreLimited(t *testing.T) {
	t.Parallel()
	objects := slices.Repeat([]Object{&Role{Name: "shop"}}, 1000)
	v, err := NewControl(wordy{}).Decide(t.Context(), Principal{Name: "mallory"}, authorizer.RegisterFramework, objects...)
	if err != nil || len(v.Decisions) != len(objects) || v.Decisions[0].Reason == "" {
		t.Fatalf("got %d decisions and the error %v, want one for each object, and a reason in the first", len(v.Decisions), err)
	}
	size := 0
	for _, d := range v.Decisions {
		if size += len(d.Reason); d.Allowed {
			t.Fatal("an object was allowed")
		}
	}
	if size > 1<<20 {
		t.Errorf("the reasons have %d bytes", size)
	}
}
