// Package policystore keeps an authorizer's policies and their history in shared documents, and has the rules by which the shipped
// policies follow the release. Commands and authorizer-opa use it: the daemons don't interpret these documents.
//
// It imports the SDK, the shipped policies, policyset and replica.
package policystore

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/cluster/policyset"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// Kept is the maximum number of pushes in the history.
const Kept = 20

// Authorizer is an authorizer's name in the configuration. The authorizer's shared documents have this name as their Owner.
type Authorizer string

// Key returns the key of the document that holds the active policies.
func (a Authorizer) Key() document.Key {
	return document.Key{Owner: string(a), Name: policyset.Document}
}

func (a Authorizer) historyKey() document.Key {
	return document.Key{Owner: string(a), Name: "history/index"}
}

func (a Authorizer) followingKey() document.Key {
	return document.Key{Owner: string(a), Name: replica.PolicyReleases}
}

func (a Authorizer) filesKey(p Push) document.Key {
	return document.Key{Owner: string(a), Name: fmt.Sprintf("history/%d", p.Number)}
}

// Push is an entry of the history.
type Push struct {
	// Number counts the pushes, from 1.
	Number   int       `json:"number"`
	Revision string    `json:"revision"`
	By       string    `json:"by"`
	At       time.Time `json:"at"`
	Message  string    `json:"message,omitempty"`
}

// history is the document with the list of pushes, newest first.
type history struct {
	Pushes []Push `json:"pushes"`
}

// State is a snapshot of the shared policies and their history. For a cluster without shared policies, only Authorizer is set.
type State struct {
	Authorizer Authorizer
	// Files are the policies in force. It's nil if none have been pushed.
	Files policyset.Set
	// History has the latest pushes, newest first.
	History []Push
	// Following is nil unless the shipped files among the policies follow the release.
	Following *Following

	// versions maps each existing document to its version, so that a write can detect a conflict.
	versions map[document.Key]uint64
}

// Changes returns the document changes that activate the given files, add p to the history, and drop the oldest pushes. It
// fills in p's number and revision. Writing the changes fails with a conflict if somebody has pushed since s was loaded.
func (s State) Changes(files policyset.Set, p Push) ([]document.Change, error) {
	data, err := files.Encode()
	if err != nil {
		return nil, err
	}
	if len(data) > document.MaxSize {
		return nil, fmt.Errorf("the policies have %d KiB, and the masters keep at most %d; serve them as an OPA bundle instead", len(data)>>10, document.MaxSize>>10)
	}
	p.Number, p.Revision, p.At = s.nextNumber(), files.Revision(), p.At.UTC().Truncate(time.Second)
	pushes := slices.Concat([]Push{p}, s.History)
	kept := min(len(pushes), Kept)
	index, err := json.Marshal(history{Pushes: pushes[:kept]})
	if err != nil {
		return nil, fmt.Errorf("encode the history: %w", err)
	}
	changes := []document.Change{
		{Key: s.Authorizer.Key(), Audience: document.Cluster, Data: data},
		{Key: s.Authorizer.historyKey(), Audience: document.Masters, Data: index},
		{Key: s.Authorizer.filesKey(p), Audience: document.Masters, Data: data},
	}
	for _, old := range pushes[kept:] {
		if key := s.Authorizer.filesKey(old); s.versions[key] > 0 {
			changes = append(changes, document.Change{Key: key, Delete: true})
		}
	}
	for i := range changes {
		changes[i].Replaces = s.versions[changes[i].Key]
	}
	return changes, nil
}
