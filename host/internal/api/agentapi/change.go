package agentapi

import (
	"errors"
	"net/http"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// checkRoute returns an error if the request would bypass the master's authentication or policies. That can happen if a
// client calls this agent directly, and the agent lacks its own authentication or policies.
func (e *Endpoints) checkRoute(r *http.Request, who auth.Principal, action authorizer.Action) error {
	guarded, known := e.Agent.Authenticates()
	if !known || e.Agent.State() == nil {
		return endpoint.Unavailable(auth.RetryAfter, "The agent has not reached a master yet")
	}
	if guarded && !auth.Forwarded(r.Context()) && (who.Name == "" || !e.Control.Enabled()) {
		path := "/api/v1"
		if info, _ := authorizer.ActionByName(string(action)); info.Object == authorizer.LocalVolumeKind {
			path = volumesPath
		} else if info.Object == authorizer.PluginKind {
			path = r.URL.Path
		}
		return e.Control.Deny(who, action, "this agent lacks authentication or an authorizer; send the call to /agents/ID"+path+" on the master")
	}
	return nil
}

// Guard returns a check for agent routes that are defined in other packages. The check refuses requests that would
// bypass the master's authentication or policies. If a request passes, the check returns the agent's ID.
func Guard(a Agent, c *auth.Control) func(*http.Request, auth.Principal, authorizer.Action) (string, error) {
	e := &Endpoints{Config: Config{Agent: a, Control: c}}
	return func(r *http.Request, who auth.Principal, action authorizer.Action) (string, error) {
		if err := e.checkRoute(r, who, action); err != nil {
			return "", err
		}
		return a.State().AgentID, nil
	}
}

type need struct {
	action authorizer.Action
	object auth.Object
}

// permitChange checks that the caller may change something that holds tenants' data. It writes the decision to the audit log.
func (e *Endpoints) permitChange(r *http.Request, who auth.Principal, entry auth.Entry, needs ...need) error {
	entry.Principal, entry.Address = who, r.RemoteAddr
	err := e.checkRoute(r, who, needs[0].action)
	for i := 0; err == nil && i < len(needs); i++ {
		entry.Revision, err = e.Control.Check(r.Context(), who, needs[i].action, needs[i].object)
	}
	var denied *auth.DeniedError
	if errors.As(err, &denied) {
		entry.Denied = denied.Error()
	}
	if err == nil || denied != nil {
		e.About.Audit.Record(r.Context(), entry)
	}
	return endpoint.AccessError(err)
}
