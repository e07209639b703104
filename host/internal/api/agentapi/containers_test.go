package agentapi

import (
	"context"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// measuring is an agent that calls a function while it measures containers.
type measuring struct {
	Agent

	meanwhile func(context.Context)
}

func (m measuring) Usage(ctx context.Context, _ []string) (map[string]isolator.Usage, error) {
	m.meanwhile(ctx)
	return map[string]isolator.Usage{}, nil
}

func (measuring) Status(context.Context, []string) (map[string]containerizer.Status, error) {
	return map[string]containerizer.Status{}, nil
}

// A request keeps waiting for the isolators after its client hangs up. Otherwise, a client could start any number of measurements.
func TestRequestWaitsForIsolatorsAfterHangup(t *testing.T) {
	t.Parallel()
	request, hangUp := context.WithCancel(t.Context())
	defer hangUp()
	e := New(Config{Agent: measuring{meanwhile: func(ctx context.Context) {
		if hangUp(); ctx.Err() != nil {
			t.Error("the request no longer waits for the isolators")
		}
	}}})
	e.addUsage(request, nil, []string{"container"})
}

// Only one response of a principal at a time can have a long name or source in memory.
func TestLongExecutorNamesNeedRoom(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		large, who, long := endpoint.NewAllowance(1), auth.Principal{Name: "mallory"}, strings.Repeat("x", endpoint.LargeObject+1)
		leave, _ := large.Admit(t.Context(), who)
		defer leave()
		for _, x := range []*agent.Executor{{Name: long}, {Source: long}} {
			all := []container{{target: &target{executor: &agent.Executor{Name: "short"}}}, {target: &target{executor: x}}}
			each, failed := fitting(t.Context(), large.Room(who, httptest.NewRecorder()), all)
			if n := len(slices.Collect(each)); n != 1 || failed() == nil {
				t.Errorf("the response has %d containers, and the error %v", n, failed())
			}
		}
	})
}
