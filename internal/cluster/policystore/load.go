package policystore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/cluster/policyset"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// ErrNoPush means that a cluster has no shared policies yet.
var ErrNoPush = errors.New("no policies have been pushed to this cluster; `mezzo policy push FOLDER` does that")

// Load reads the active policies and their history. If somebody pushes during the call, the returned State is stale,
// and a write that is based on it fails with a conflict.
func Load(ctx context.Context, c replica.Client, a Authorizer) (State, error) {
	all, err := c.List(ctx)
	if err != nil {
		return State{}, err
	}
	documents := document.Set{}
	for _, listed := range all {
		d := document.Document{Version: listed.Version}
		if slices.Contains([]document.Key{a.Key(), a.historyKey(), a.followingKey()}, listed.Key) {
			read, err := c.Get(ctx, listed.Key)
			if err != nil {
				return State{}, err
			}
			d.Data = read.Data
		}
		documents[listed.Key] = d
	}
	return Decode(a, documents)
}

// Decode returns the state that an authorizer's documents describe.
func Decode(a Authorizer, documents document.Set) (s State, err error) {
	s = State{Authorizer: a, versions: map[document.Key]uint64{}}
	for key, d := range documents {
		s.versions[key] = d.Version
	}
	if d := documents[a.Key()]; d.Version > 0 {
		if s.Files, err = policyset.Decode(d.Data); err != nil {
			return s, err
		}
	}
	var h history
	for key, value := range map[document.Key]any{a.historyKey(): &h, a.followingKey(): &s.Following} {
		if d := documents[key]; d.Version > 0 {
			if err := json.Unmarshal(d.Data, value); err != nil {
				return s, fmt.Errorf("decode document %s: %w", key, err)
			}
		}
	}
	s.History = h.Pushes
	return s, nil
}

func readFiles(ctx context.Context, c replica.Client, key document.Key) (policyset.Set, error) {
	d, err := c.Get(ctx, key)
	if err != nil || d.Version == 0 {
		return nil, err
	}
	return policyset.Decode(d.Data)
}

// FilesOf returns the files of a push in the history.
func (s State) FilesOf(ctx context.Context, c replica.Client, p Push) (policyset.Set, error) {
	files, err := readFiles(ctx, c, s.Authorizer.filesKey(p))
	if err == nil && files == nil {
		return nil, fmt.Errorf("the masters no longer have the files of revision %s", p.Revision)
	}
	return files, err
}

// Find returns the latest push of a revision. A prefix of the revision is enough.
func (s State) Find(revision string) (Push, error) {
	found := slices.DeleteFunc(slices.Clone(s.History), func(p Push) bool { return revision == "" || !strings.HasPrefix(p.Revision, revision) })
	switch {
	case len(s.History) == 0:
		return Push{}, ErrNoPush
	case len(found) == 0:
		return Push{}, fmt.Errorf("revision %q isn't among the last %d pushes; `mezzo policy history` lists them", revision, Kept)
	case slices.ContainsFunc(found, func(p Push) bool { return p.Revision != found[0].Revision }):
		return Push{}, fmt.Errorf("several revisions begin with %q; give more of it", revision)
	}
	return found[0], nil
}

// Previous returns the push before the latest.
func (s State) Previous() (Push, error) {
	switch len(s.History) {
	case 0:
		return Push{}, ErrNoPush
	case 1:
		return Push{}, errors.New("there has been only one push, so there is nothing to go back to")
	}
	return s.History[1], nil
}

// Keys returns the keys of the documents that the next push writes: the active policies, the history, and that push's files.
func (s State) Keys() []document.Key {
	next := Push{Number: s.nextNumber()}
	return []document.Key{s.Authorizer.Key(), s.Authorizer.historyKey(), s.Authorizer.filesKey(next)}
}

// Endpoints returns the policy objects of the requests that it takes to change the policies and the teams.
func (s State) Endpoints() []authorizer.Object {
	endpoint := func(method, path string) authorizer.Object {
		return authorizer.Object{Kind: authorizer.EndpointKind, Fields: map[string]any{"method": method, "path": path}}
	}
	needed := []authorizer.Object{endpoint(http.MethodGet, "/plugins"), endpoint(http.MethodGet, replica.Path)}
	for _, key := range append(s.Keys(), replica.Teams) {
		needed = append(needed, endpoint(http.MethodPost, replica.Path+"/"+key.String()))
	}
	return needed
}

func (s State) nextNumber() int {
	if len(s.History) == 0 {
		return 1
	}
	return s.History[0].Number + 1
}
