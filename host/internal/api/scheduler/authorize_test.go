package scheduler

import (
	"context"
	"errors"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/api/change"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// mute is an authorizer that must not be asked.
type mute struct{ authorizer.Authorizer }

func (mute) Authorize(context.Context, authorizer.Request) (authorizer.Answer, error) {
	return authorizer.Answer{}, errors.New("the authorizer must not be asked")
}

// An ACCEPT can't use an offer that's created after authorization, because the authorizer wasn't asked about that offer's
// role and agent.
func TestNothingIsLaunchedOnLaterOffers(t *testing.T) {
	t.Parallel()
	m := &stepped{machine: master.New(master.Config{ID: "m"}, registry.NewState(), loop.Time{})}
	e := &Endpoint{Config: Config{Control: auth.NewControl(mute{}), Changes: change.NewSender(m, nil, nil, nil)}}
	launch := &mesos.Offer_Operation{Type: mesos.Offer_Operation_LAUNCH.Enum(), Launch: &mesos.Offer_Operation_Launch{
		TaskInfos: []*mesos.TaskInfo{{TaskId: &mesos.TaskID{Value: proto.String("t")}}},
	}}
	framework := caller{who: auth.Principal{Name: "web"}, framework: "f"}
	event := &master.Call{Call: &scheduler.Call{Accept: &scheduler.Call_Accept{
		OfferIds: []*mesos.OfferID{{Value: proto.String("m-O0")}}, Operations: []*mesos.Offer_Operation{launch, launch},
	}}}
	_, err := e.mayAccept(t.Context(), framework, event)
	if denied := event.Denied; err != nil || len(denied) != 2 || denied[1].Operation != 1 || denied[1].Task != master.WholeCall {
		t.Errorf("got denials %v, %v; want both operations denied", denied, err)
	}
}
