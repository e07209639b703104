package auth

import (
	"bytes"
	"context"
	"crypto/hmac"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/cluster/user"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/internal/turn"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// secretInterval is the minimum time between two changes of a user's own secret. Each change rewrites the logins document. Without
// a limit, a user could make every administrator's write fail with a conflict, including the write that removes that user.
const secretInterval = time.Second

// ErrNotSharedUser means that a request's name and secret don't match any user in the shared logins.
var ErrNotSharedUser = errors.New("only a user from 'mezzo user list' can change their secret, and they must send the current one")

// Shared is HTTP basic authentication with the cluster's shared logins. It is safe for concurrent use.
type Shared struct {
	documents     *replica.Replica
	logins        *replica.Decoded[user.Logins]
	teams         *replica.Decoded[team.Document]
	schedulerKeys func() []string
	guesses       *guesses
	hashes        hashChecker
	replacing     turn.Lines // by user
}

// NewShared returns an authenticator that reads logins from a master's shared documents. It also accepts job
// schedulers, whose secrets are derived from the keys that schedulerKeys returns.
func NewShared(documents *replica.Replica, schedulerKeys func() []string, log *slog.Logger) *Shared {
	s := &Shared{
		documents: documents, schedulerKeys: schedulerKeys, guesses: newGuesses(log),
		logins: replica.Decode[user.Logins](documents, replica.Logins), teams: replica.Decode[team.Document](documents, replica.Teams),
	}
	s.hashes.guesses = s.guesses
	return s
}

// Authenticate implements Authenticator. It throttles wrong guesses in the same way as Basic.
func (s *Shared) Authenticate(r *http.Request) (Principal, error) {
	name, given, ok := r.BasicAuth()
	if !ok {
		return Anonymous, ErrNoCredentials
	}
	if s.isDerived(name, given) {
		claim := team.SchedulerClaim
		if name == team.Metrics { // a task holds this login's secret, so the login must not get a scheduler's rights
			claim = team.MetricsClaim
		}
		return Principal{
			Name: name, Claims: map[string]string{claim: "true"}, Scheduler: name == team.Scheduler,
			Revoked: func(context.Context) bool { return !s.isDerived(name, given) },
		}, nil
	}
	u, err := s.checkUser(r)
	if err != nil {
		return Anonymous, err
	}
	return Principal{Name: name, Groups: u.Groups, Revoked: func(context.Context) bool {
		now, _ := s.user(name)
		return !bytes.Equal(now.Hash.Sum, u.Hash.Sum) || leftGroup(u.Groups, now.Groups)
	}}, nil
}

// Challenge implements Authenticator.
func (*Shared) Challenge(realm string) string { return fmt.Sprintf("Basic realm=%q", realm) }

// checkUser verifies a request's basic credentials, and returns the user.
func (s *Shared) checkUser(r *http.Request) (user.User, error) {
	name, given, _ := r.BasicAuth()
	u, _ := s.user(name) // no secret matches the hash of an unknown user
	who := guesserOf(r.RemoteAddr, name)
	right, err := s.hashes.matches(r.Context(), who, u.Hash, given)
	if err != nil {
		return u, err
	}
	return u, s.guesses.judge(who, given, right)
}

func (s *Shared) user(name string) (user.User, bool) {
	logins, _ := s.logins.Get() // an invalid document has no users
	u, found := logins.Users[name]
	return u, found
}

// isDerived reports whether the given secret matches a secret that the job schedulers derive from their keys for this login name.
func (s *Shared) isDerived(name, given string) bool {
	return s.isSchedulers(name) && slices.ContainsFunc(s.schedulerKeys(), func(key string) bool {
		return hmac.Equal([]byte(team.Secret([]byte(key), name)), []byte(given))
	})
}

// SchedulerSecret returns the secret of the login team.Scheduler, or "" if s is nil or has no key.
func (s *Shared) SchedulerSecret() string {
	if s == nil || len(s.schedulerKeys()) == 0 {
		return ""
	}
	return team.Secret([]byte(s.schedulerKeys()[0]), team.Scheduler)
}

// isSchedulers reports whether a login name belongs to the job schedulers. Such a login's secret is derived from the schedulers' key.
func (s *Shared) isSchedulers(name string) bool {
	teams, _ := s.teams.Get() // an invalid document has no teams
	_, isTeam := teams.Teams[name]
	return isTeam || name == team.Scheduler || name == team.Metrics
}

func (s *Shared) lists(name string) bool {
	_, isUser := s.user(name)
	return isUser || s.isSchedulers(name)
}

// ReplaceSecret changes the secret of the user who sent r. It verifies the current secret itself: a session or a token
// for the same name isn't enough. The error is document.ErrConflict if the logins changed concurrently.
func (s *Shared) ReplaceSecret(r *http.Request, next user.Hash) error {
	name, _, _ := r.BasicAuth()
	u, err := s.checkUser(r)
	if err != nil {
		return ErrNotSharedUser
	}
	admit.From(r.Context()).Pause()
	done, err := s.replacing.Take(r.Context(), name, 1)
	if err != nil {
		return err
	}
	defer time.AfterFunc(secretInterval, done)
	stored := s.documents.Get(replica.Logins)
	logins, _ := s.logins.Get() // if logins is newer than stored, the write below fails with a conflict
	if !bytes.Equal(logins.Users[name].Hash.Sum, u.Hash.Sum) {
		return ErrNotSharedUser
	}
	logins.Users = maps.Clone(logins.Users)
	logins.Users[name] = user.User{Hash: next, Groups: logins.Users[name].Groups}
	data, _ := json.Marshal(logins) // can't fail
	_, err = s.documents.Write(r.Context(), document.Change{Key: replica.Logins, Replaces: stored.Version, Audience: document.Masters, Data: data})
	return err
}
