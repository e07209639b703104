package agent

import (
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// Compatible returns an error if an agent can't keep its id because its description has changed since the master
// assigned the id. Otherwise the master would count on things that no longer exist. The ids in the descriptions aren't
// compared, nor is checkpoint, which older agents don't have.
func Compatible(saved []byte, present *mesos.AgentInfo) error {
	old, err := decode[mesos.AgentInfo]("agent", "", saved)
	if err != nil {
		return err
	}
	now := proto.CloneOf(present)
	old.Id, now.Id = nil, nil
	old.Checkpoint, now.Checkpoint = nil, nil
	if proto.Equal(old, now) {
		return nil
	}
	if err := checkHostname(old, now); err != nil {
		return fmt.Errorf("incompatible agent info detected: %w", err)
	}
	return fmt.Errorf("incompatible agent info detected\n\told: %s\n\tnew: %s",
		prototext.MarshalOptions{}.Format(old), prototext.MarshalOptions{}.Format(now))
}

// checkHostname returns an error if the host name has changed. Unlike the address, it's part of an agent's identity: frameworks and
// maintenance schedules name machines by it, and it tells a machine from another one that has a copy of its work_dir.
func checkHostname(old, present *mesos.AgentInfo) error {
	if old.GetHostname() == present.GetHostname() {
		return nil
	}
	return fmt.Errorf("hostname was %q and must not change to %q: if this is the same machine, set hostname = %[1]q in the agent block",
		old.GetHostname(), present.GetHostname())
}

// CompatibleAdditive is like Compatible, but allows additions: more resources and attributes, and a domain if there was
// none. Everything else must stay the same.
func CompatibleAdditive(saved []byte, present *mesos.AgentInfo) error {
	old, err := decode[mesos.AgentInfo]("agent", "", saved)
	if err != nil {
		return err
	}
	had, err := wire.FromMesos(old.GetResources())
	if err != nil {
		return fmt.Errorf("read the agent's previous resources: %w", err)
	}
	has, err := wire.FromMesos(present.GetResources())
	if err != nil {
		return fmt.Errorf("read the agent's resources: %w", err)
	}
	if err := checkIdentity(old, present); err != nil {
		return err
	}
	if !has.Contains(had) {
		return fmt.Errorf("resources must not shrink: they were %s, and are now %s", had, has)
	}
	for _, a := range old.GetAttributes() {
		if !slices.ContainsFunc(present.GetAttributes(), func(b *mesos.Attribute) bool { return proto.Equal(a, b) }) {
			return fmt.Errorf("attribute %s must not be changed or removed", a.GetName())
		}
	}
	return nil
}

// CompatibleAny is like CompatibleAdditive, but allows any resources and attributes. If tasks use more than the agent has
// now, they continue, as they do when a GPU fails.
func CompatibleAny(saved []byte, present *mesos.AgentInfo) error {
	old, err := decode[mesos.AgentInfo]("agent", "", saved)
	if err != nil {
		return err
	}
	return checkIdentity(old, present)
}

// checkIdentity returns an error if the agent's host name, port or domain has changed. It may get a domain if it had none.
func checkIdentity(old, present *mesos.AgentInfo) error {
	switch {
	case old.GetPort() != present.GetPort():
		return fmt.Errorf("the port was %d and must not change to %d", old.GetPort(), present.GetPort())
	case old.GetDomain() != nil && !proto.Equal(old.GetDomain(), present.GetDomain()):
		return errors.New("the domain must not change")
	}
	return checkHostname(old, present)
}
