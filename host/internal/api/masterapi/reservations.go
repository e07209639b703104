package masterapi

import (
	"net/url"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/view"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	operator "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// reserve reserves resources of an agent, or changes the reservations of `source`.
func reserve(s *master.State, c *operator.Call) (*target, error) {
	r := c.GetReserveResources()
	return operate(s, r.GetAgentId().GetValue(), &mesos.Offer_Operation{
		Type: mesos.Offer_Operation_RESERVE.Enum(), Reserve: &mesos.Offer_Operation_Reserve{Resources: r.GetResources(), Source: r.GetSource()},
	})
}

// unreserve removes the last reservation of resources.
func unreserve(s *master.State, c *operator.Call) (*target, error) {
	r := c.GetUnreserveResources()
	return operate(s, r.GetAgentId().GetValue(), &mesos.Offer_Operation{
		Type: mesos.Offer_Operation_UNRESERVE.Enum(), Unreserve: &mesos.Offer_Operation_Unreserve{Resources: r.GetResources()},
	})
}

func operate(s *master.State, agent string, op *mesos.Offer_Operation) (*target, error) {
	a := s.Agent(agent)
	if a == nil {
		return nil, endpoint.BadRequest("No agent found with specified ID")
	}
	if _, err := (master.ApplyOperation{Operation: op}).Check(a); err != nil {
		return nil, endpoint.BadRequest("%v", err)
	}
	return &target{
		name: "agent " + auth.ID(agent), needs: view.Permissions(op, agent, nil),
		event: func(principal string, reply master.ReplyID) master.Event {
			return master.ApplyOperation{Agent: agent, Operation: op, Principal: principal, Reply: reply}
		},
	}, nil
}

func reserveForm(s *master.State, form url.Values) (*target, error) {
	agent, resources, err := resourcesForm(form, "resources")
	if err != nil {
		return nil, err
	}
	return reserve(s, &operator.Call{ReserveResources: &operator.Call_ReserveResources{AgentId: agent, Resources: resources}})
}

func unreserveForm(s *master.State, form url.Values) (*target, error) {
	agent, resources, err := resourcesForm(form, "resources")
	if err != nil {
		return nil, err
	}
	return unreserve(s, &operator.Call{UnreserveResources: &operator.Call_UnreserveResources{AgentId: agent, Resources: resources}})
}

// resourcesForm reads the parameter `slaveId`, and the one named list, a JSON array of resources.
func resourcesForm(form url.Values, list string) (*mesos.AgentID, []*mesos.Resource, error) {
	for _, name := range []string{"slaveId", list} {
		if form.Get(name) == "" {
			return nil, nil, endpoint.BadRequest("Missing '%s' query parameter in the request body", name)
		}
	}
	var all mesos.Offer_Operation_Reserve
	if err := endpoint.DecodeJSON([]byte(`{"resources":`+form.Get(list)+`}`), &all); err != nil {
		return nil, nil, endpoint.BadRequest("Error in parsing '%s' query parameter in the request body: %v", list, err)
	}
	agent := form.Get("slaveId")
	return &mesos.AgentID{Value: &agent}, all.GetResources(), nil
}
