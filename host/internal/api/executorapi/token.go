package executorapi

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

// claimContainer is the claim that names the caller's container.
const claimContainer = "cid"

// authenticate returns the principal of an executor's framework. The error is an *endpoint.Error.
func (x *API) authenticate(r *http.Request, required func() bool) (auth.Principal, error) {
	const challenge = `Bearer realm="` + realm + `"`
	token, has := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	if !has && required() {
		return auth.Anonymous, endpoint.Unauthorized(r, challenge,
			errors.New("send the value of MESOS_EXECUTOR_AUTHENTICATION_TOKEN in the header 'Authorization: Bearer TOKEN'"))
	}
	if !x.awaitRecovery(r.Context()) {
		return auth.Anonymous, endpoint.Unavailable(time.Second, "Agent has not finished recovery")
	}
	if !has {
		return auth.Anonymous, nil
	}
	e, err := x.agent.State().ExecutorOf(token)
	if err != nil {
		return auth.Anonymous, endpoint.Unauthorized(r, challenge, err)
	}
	return auth.Principal{Name: e.Principal, Claims: map[string]string{claimContainer: e.Container}}, nil
}

// awaitRecovery reports whether the agent has recovered. It waits briefly, so that executors reconnect as soon as recovery ends.
func (x *API) awaitRecovery(ctx context.Context) bool {
	if x.agent.State() != nil {
		return true
	}
	admit.From(ctx).Pause()
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	select {
	case <-x.agent.Recovered():
		return true
	case <-ctx.Done():
		return false
	}
}
