package provider

import (
	"encoding/hex"
	"testing"
	"testing/synctest"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// auditor is a fake agent that checks that each reported status is already saved on disk.
type auditor struct{ *rig }

func (a auditor) Post(e agent.Event) {
	if s, ok := e.(agent.ProviderStatus); ok {
		saved, _, err := a.m.states.Load(stateFolder, s.Provider)
		if err != nil || saved.Ended[hex.EncodeToString(s.Operation)] == nil {
			a.t.Errorf("%s is reported, but not saved: %v", s.State, err)
		}
	}
	a.rig.Post(e)
}

// Once a framework has been told an operation's result, it relies on that result. So the result must survive a crash.
func TestResultsAreSavedBeforeTheyAreReported(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.m.Close()
		r.open()
		r.m.Agent = auditor{r}
		r.m.Start()
		all := []string{
			r.operate(mesos.Offer_Operation_DESTROY, r.volume("huge")),
			r.operate(mesos.Offer_Operation_CREATE, r.volume("huge")),
			r.operate(mesos.Offer_Operation_CREATE_DISK, r.pool()),
		}
		r.emptying <- nil
		r.expect(mesos.OperationState_OPERATION_FINISHED, all...)
		r.restart()
		r.expect(mesos.OperationState_OPERATION_FINISHED, all...)
	})
}
