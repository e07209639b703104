//go:build linux

package cluster

import (
	"errors"

	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// ErrUndecided is wrapped by Checker's errors when no master can evaluate the policies.
var ErrUndecided = errors.New("undecided")

// Checker returns the client that the job scheduler uses to ask the master about its callers.
func (c *Cluster) Checker() *remoteauth.Checker {
	c.T.Helper()
	masters, err := leader.New(leader.Config{Masters: []string{c.Address}})
	if err != nil {
		c.T.Fatal(err)
	}
	return remoteauth.New(remoteauth.Config{Masters: masters, Unavailable: ErrUndecided})
}

// Authorize asks the master whether the policies allow a user's request.
func (c *Cluster) Authorize(who Login, q remoteauth.Question) remoteauth.Answer {
	c.T.Helper()
	credentials := ""
	if header := who.Header(); header != nil {
		credentials = header[1]
	}
	answer, err := c.Checker().Authorize(c.T.Context(), credentials, q)
	if err != nil {
		c.T.Fatalf("ask about %s: %v", q.Action, err)
	}
	return answer
}
