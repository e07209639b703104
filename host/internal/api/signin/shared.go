package signin

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/user"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	checker "github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

const maxBody = 16 << 10

func readJSON(r *http.Request, into any) error {
	if err := json.NewDecoder(io.LimitReader(r.Body, maxBody)).Decode(into); err != nil {
		return endpoint.BadRequest("Failed to parse the body as JSON: %s", err)
	}
	return nil
}

// withShared wraps a handler so that it runs only on the leader, and only if shared logins are configured.
func (a *API) withShared(next endpoint.Handler) endpoint.Handler {
	if a.config.Shared != nil {
		return endpoint.LeaderOnly(a.config.Leadership, next)
	}
	return func(http.ResponseWriter, *http.Request, auth.Principal) error {
		return endpoint.Errorf(http.StatusNotFound, `This master has no block authentication "shared"`)
	}
}

// leaderIfAsked wraps next so that only the leader serves requests that have checker.LeaderParameter. Job schedulers and
// agents set that parameter because a follower's shared logins may be outdated.
func (a *API) leaderIfAsked(next endpoint.Handler) endpoint.Handler {
	return func(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
		if a.config.Shared != nil && r.URL.Query().Has(checker.LeaderParameter) {
			return a.withShared(next)(w, r, who)
		}
		return next(w, r, who)
	}
}

// loginsRevision returns the version of the shared logins, or "" if the master doesn't use them.
func (a *API) loginsRevision() string {
	if a.config.Shared == nil {
		return ""
	}
	return strconv.FormatUint(a.config.Documents.Get(replica.Logins).Version, 10)
}

// awaitLogins is a long poll. It responds with the logins' revision once that differs from the "known" query parameter.
func (a *API) awaitLogins(w http.ResponseWriter, r *http.Request, _ auth.Principal) error {
	admit.From(r.Context()).Pause()
	ctx, cancel := context.WithTimeout(r.Context(), checker.LoginsWait)
	defer cancel()
	known := r.URL.Query().Get("known")
	_ = a.config.Documents.Watch(ctx, func(key document.Key) bool { return key == replica.Logins }, func(document.Update) error {
		if a.loginsRevision() != known {
			cancel()
		}
		return nil
	}) // ignore the error, because Watch returns only when ctx ends
	endpoint.Text(w, http.StatusOK, a.loginsRevision())
	return nil
}

// changeSecret lets users change their own secret. Hashing the secret is slow, so the client does that and sends the hash.
func (a *API) changeSecret(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	var change user.SecretChange
	if err := readJSON(r, &change); err != nil {
		return err
	}
	if err := change.Hash.Validate(); err != nil {
		return endpoint.BadRequest("%s", err)
	}
	switch err := a.config.Shared.ReplaceSecret(r, change.Hash); {
	case errors.Is(err, auth.ErrNotSharedUser):
		return endpoint.Errorf(http.StatusForbidden, "%s", err)
	case errors.Is(err, document.ErrConflict):
		return endpoint.Unavailable(time.Second, "%s", err)
	case errors.Is(err, replica.ErrNoLeader):
		return endpoint.NotLeading()
	case err != nil:
		return err
	}
	a.config.Audit.Record(r.Context(), auth.Entry{Principal: who, Address: r.RemoteAddr, Action: "CHANGE_SECRET", Object: "user " + auth.ID(who.Name)})
	w.WriteHeader(http.StatusNoContent)
	return nil
}
