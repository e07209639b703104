package agentapi

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

func TestForgottenOperationsHaveNoEvents(t *testing.T) {
	t.Parallel()
	v, err := New(Config{Control: auth.NewControl(nil)}).viewOf(t.Context(), auth.Anonymous, &agent.State{})
	if err != nil {
		t.Fatal(err)
	}
	if all := v.events(t.Context(), []agent.Change{{Framework: &agent.Framework{}, Forgotten: 1}}); len(all) > 0 || v.Err() != nil {
		t.Errorf("there are %d events, and the error %v", len(all), v.Err())
	}
}
