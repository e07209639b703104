package executorapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

// The claims of a caller: the container that its token speaks for, or that the agent can't check tokens yet.
const claimContainer, claimRecovering = "cid", "recovering"

// ofExecutors is appended to a principal's name to form the name of its executors.
const ofExecutors = " (executors)"

// tokens authenticates executors. All executors of a principal have the same name, so they share their limits.
type tokens struct {
	api      *API
	required func() bool
}

// Authenticate implements auth.Authenticator. It waits for an agent that is recovering, so that executors are back as soon as
// the agent is.
func (t tokens) Authenticate(r *http.Request) (auth.Principal, error) {
	token, has := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	if !has && t.required() {
		return auth.Anonymous, errors.New("send the value of MESOS_EXECUTOR_AUTHENTICATION_TOKEN in the header 'Authorization: Bearer TOKEN'")
	}
	ctx, cancel := context.WithTimeout(r.Context(), patience)
	defer cancel()
	select {
	case <-t.api.agent.Recovered():
	case <-ctx.Done():
		if t.api.agent.State() == nil { // both cases can be ready
			return auth.Principal{Claims: map[string]string{claimRecovering: "yes"}}, nil
		}
	}
	if !has {
		return auth.Anonymous, nil
	}
	e, err := t.api.agent.State().ExecutorOf(token)
	if err != nil {
		return auth.Anonymous, err
	}
	return auth.Principal{Name: e.Principal + ofExecutors, Claims: map[string]string{claimContainer: e.Container}}, nil
}

// Challenge implements auth.Authenticator.
func (tokens) Challenge(realm string) string { return fmt.Sprintf("Bearer realm=%q", realm) }
