package registry

import (
	"fmt"
	"time"
)

// operations has one value of each type of operation. To add an operation, add it here, and its type below. Its apply must
// change the state with put and drop.
var operations = []Op{
	AdmitAgent{}, UpdateAgent{}, MarkUnreachable{}, MarkReachable{}, MarkGone{}, RemoveAgent{},
	DeactivateAgent{}, ReactivateAgent{}, ChangeSchedule{},
	PutFramework{}, RemoveFramework{}, Prune{}, PutMember{}, PutSecret{}, PutRoles{}, WriteDocuments{},
}

// Op is a change of the registry. Operations are idempotent, because a master repeats a commit if it doesn't learn the
// result.
type Op interface {
	// apply changes s, or returns an error and leaves s unchanged.
	apply(s *State) error
	// name returns the operation's name on disk.
	name() string
}

// AdmitAgent adds a new agent.
type AdmitAgent struct {
	ID string `json:"id"`
	// Info is an encoded mesos.v1.AgentInfo with an ID.
	Info []byte `json:"info"`
	// Certificate is the common name of the agent's certificate. It is empty without TLS.
	Certificate string `json:"certificate,omitempty"`
}

func (o AdmitAgent) name() string { return "admit_agent" }
func (o AdmitAgent) apply(s *State) error {
	if err := s.refuseGone(o.ID); err != nil {
		return err
	}
	drop(s, s.Unreachable, o.ID)
	s.admit(o.ID, o.Info, o.Certificate)
	return nil
}

// UpdateAgent replaces the info of an admitted agent that came back with other resources or attributes.
type UpdateAgent struct {
	ID string `json:"id"`
	// Info is an encoded mesos.v1.AgentInfo with an ID.
	Info []byte `json:"info"`
	// Certificate is the common name of the agent's certificate. It is empty without TLS.
	Certificate string `json:"certificate,omitempty"`
}

func (o UpdateAgent) name() string { return "update_agent" }
func (o UpdateAgent) apply(s *State) error {
	if _, ok := s.Agents[o.ID]; !ok {
		return fmt.Errorf("agent %s is not admitted", o.ID)
	}
	s.admit(o.ID, o.Info, o.Certificate)
	return nil
}

// MarkUnreachable marks an admitted agent as unreachable.
type MarkUnreachable struct {
	ID string    `json:"id"`
	At time.Time `json:"at"`
	// Hostname is the agent's. It may be empty.
	Hostname string `json:"hostname,omitempty"`
}

func (o MarkUnreachable) name() string { return "mark_unreachable" }
func (o MarkUnreachable) apply(s *State) error {
	if _, ok := s.Unreachable[o.ID]; ok {
		return nil
	}
	if _, ok := s.Agents[o.ID]; !ok {
		return fmt.Errorf("agent %s is not admitted", o.ID)
	}
	drop(s, s.Agents, o.ID)
	put(s, s.Unreachable, o.ID, o.At)
	if o.Hostname != "" {
		put(s, s.Hostnames, o.ID, o.Hostname)
	}
	return nil
}

// MarkReachable admits an unreachable agent again. Prune may have removed the agent's entry.
type MarkReachable struct {
	ID string `json:"id"`
	// Info is an encoded mesos.v1.AgentInfo with an ID.
	Info []byte `json:"info"`
	// Certificate is the common name of the agent's certificate. It is empty without TLS.
	Certificate string `json:"certificate,omitempty"`
}

func (o MarkReachable) name() string { return "mark_reachable" }
func (o MarkReachable) apply(s *State) error {
	if err := s.refuseGone(o.ID); err != nil {
		return err
	}
	drop(s, s.Unreachable, o.ID)
	s.admit(o.ID, o.Info, o.Certificate)
	return nil
}

// MarkGone marks an agent as gone. It can never come back.
type MarkGone struct {
	ID string    `json:"id"`
	At time.Time `json:"at"`
}

func (o MarkGone) name() string { return "mark_gone" }
func (o MarkGone) apply(s *State) error {
	if _, ok := s.Gone[o.ID]; ok {
		return nil
	}
	drop(s, s.Agents, o.ID)
	drop(s, s.Unreachable, o.ID)
	drop(s, s.Hostnames, o.ID)
	drop(s, s.Certificates, o.ID)
	drop(s, s.Deactivated, o.ID)
	put(s, s.Gone, o.ID, o.At)
	return nil
}

// RemoveAgent removes an agent that has unregistered.
type RemoveAgent struct {
	ID string `json:"id"`
}

func (o RemoveAgent) name() string { return "remove_agent" }
func (o RemoveAgent) apply(s *State) error {
	drop(s, s.Deactivated, o.ID)
	drop(s, s.Agents, o.ID)
	drop(s, s.Certificates, o.ID)
	return nil
}

// PutFramework stores the owner of a framework ID.
type PutFramework struct {
	ID        string    `json:"id"`
	Framework Framework `json:"framework"`
}

func (o PutFramework) name() string { return "put_framework" }
func (o PutFramework) apply(s *State) error {
	put(s, s.Frameworks, o.ID, o.Framework)
	return nil
}

// RemoveFramework removes a framework.
type RemoveFramework struct {
	ID string `json:"id"`
}

func (o RemoveFramework) name() string { return "remove_framework" }
func (o RemoveFramework) apply(s *State) error {
	drop(s, s.Frameworks, o.ID)
	return nil
}

// Prune removes old entries: the oldest unreachable and gone agents, frameworks that didn't come back, and former masters.
type Prune struct {
	Unreachable []string `json:"unreachable,omitempty"`
	Gone        []string `json:"gone,omitempty"`
	Frameworks  []string `json:"frameworks,omitempty"`
	Members     []string `json:"members,omitempty"`
}

func (o Prune) name() string { return "prune" }
func (o Prune) apply(s *State) error {
	for _, id := range o.Unreachable {
		drop(s, s.Unreachable, id)
		drop(s, s.Hostnames, id)
		drop(s, s.Deactivated, id)
		drop(s, s.Certificates, id)
	}
	for _, id := range o.Gone {
		drop(s, s.Gone, id)
	}
	for _, id := range o.Members {
		drop(s, s.Members, id)
	}
	for _, id := range o.Frameworks {
		drop(s, s.Frameworks, id)
	}
	return nil
}

// PutMember stores a master's address.
type PutMember struct {
	ID     string `json:"id"`
	Member Member `json:"member"`
}

func (o PutMember) name() string { return "put_member" }
func (o PutMember) apply(s *State) error {
	put(s, s.Members, o.ID, o.Member)
	return nil
}

// PutSecret stores the masters' secret. The first one stays.
type PutSecret struct {
	Secret []byte `json:"secret"`
}

func (o PutSecret) name() string { return "put_secret" }
func (o PutSecret) apply(s *State) error {
	if len(s.Secret) == 0 {
		s.Secret = o.Secret
		s.size += entrySize("secret", s.Secret)
	}
	return nil
}

func (s *State) refuseGone(id string) error {
	if at, ok := s.Gone[id]; ok {
		return fmt.Errorf("agent %s was marked gone at %s", id, at.Format(time.RFC3339))
	}
	return nil
}

func (s *State) admit(id string, info []byte, certificate string) {
	put(s, s.Agents, id, Agent{Info: info})
	drop(s, s.Hostnames, id)
	drop(s, s.Certificates, id)
	if certificate != "" {
		put(s, s.Certificates, id, certificate)
	}
}
