package masterapi

import (
	"net/url"

	"github.com/mezzo-cluster/mezzo/host/internal/master"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	operator "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

func createVolumes(s *master.State, c *operator.Call) (*target, error) {
	v := c.GetCreateVolumes()
	return operate(s, v.GetAgentId().GetValue(), &mesos.Offer_Operation{
		Type: mesos.Offer_Operation_CREATE.Enum(), Create: &mesos.Offer_Operation_Create{Volumes: v.GetVolumes()},
	})
}

func createVolumesForm(s *master.State, form url.Values) (*target, error) {
	agent, volumes, err := resourcesForm(form, "volumes")
	if err != nil {
		return nil, err
	}
	return createVolumes(s, &operator.Call{CreateVolumes: &operator.Call_CreateVolumes{AgentId: agent, Volumes: volumes}})
}

func destroyVolumes(s *master.State, c *operator.Call) (*target, error) {
	v := c.GetDestroyVolumes()
	return operate(s, v.GetAgentId().GetValue(), &mesos.Offer_Operation{
		Type: mesos.Offer_Operation_DESTROY.Enum(), Destroy: &mesos.Offer_Operation_Destroy{Volumes: v.GetVolumes()},
	})
}

func destroyVolumesForm(s *master.State, form url.Values) (*target, error) {
	agent, volumes, err := resourcesForm(form, "volumes")
	if err != nil {
		return nil, err
	}
	return destroyVolumes(s, &operator.Call{DestroyVolumes: &operator.Call_DestroyVolumes{AgentId: agent, Volumes: volumes}})
}

func growVolume(s *master.State, c *operator.Call) (*target, error) {
	v := c.GetGrowVolume()
	return operate(s, v.GetAgentId().GetValue(), &mesos.Offer_Operation{
		Type: mesos.Offer_Operation_GROW_VOLUME.Enum(), GrowVolume: &mesos.Offer_Operation_GrowVolume{Volume: v.GetVolume(), Addition: v.GetAddition()},
	})
}

func shrinkVolume(s *master.State, c *operator.Call) (*target, error) {
	v := c.GetShrinkVolume()
	return operate(s, v.GetAgentId().GetValue(), &mesos.Offer_Operation{
		Type: mesos.Offer_Operation_SHRINK_VOLUME.Enum(), ShrinkVolume: &mesos.Offer_Operation_ShrinkVolume{Volume: v.GetVolume(), Subtract: v.GetSubtract()},
	})
}
