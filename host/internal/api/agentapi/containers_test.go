package agentapi

import (
	"context"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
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
