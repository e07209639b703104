package usage

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/cluster/ledger"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

const (
	checkpointName = "usage/checkpoint"
	periodPrefix   = "usage/periods/"
	// format is the version of the documents' format. The plugin doesn't modify documents that have a newer format.
	format = 1
)

// checkpoint is the state that the next leader needs to continue recording.
type checkpoint struct {
	Format int `json:"format"`
	// Writes counts the checkpoints, so that no two are equal.
	Writes uint64 `json:"writes"`
	// Time is how far recording has gotten. The stored periods include all usage before Time, except during Gaps.
	Time time.Time `json:"time"`
	// InUse lists the resources that were in use at Time. Despite its name, each row's Hours field holds plain amounts here.
	InUse []row `json:"in_use,omitempty"`
	Gaps  []gap `json:"gaps,omitempty"`
}

type store struct {
	documents  map[string]document.Document // by name
	invalid    map[string]error             // by name
	byName     map[string]ledger.Period[key]
	periods    periods
	checkpoint checkpoint
}

func (s *store) apply(u document.Update) {
	if u.Complete || s.documents == nil {
		*s = store{documents: map[string]document.Document{}, invalid: map[string]error{}, byName: map[string]ledger.Period[key]{}}
	}
	for _, k := range u.Removed {
		s.remove(k.Name)
	}
	for _, d := range u.Put {
		s.remove(d.Name)
		s.documents[d.Name] = d
		if err := s.decode(d); err != nil {
			s.invalid[d.Name] = fmt.Errorf("read the shared document %s: %w; usage isn't recorded until you repair or delete it", d.Key, err)
		}
	}
	s.periods = slices.SortedFunc(maps.Values(s.byName), func(a, b ledger.Period[key]) int { return a.Start.Compare(b.Start) })
}

func (s *store) remove(name string) {
	delete(s.documents, name)
	delete(s.invalid, name)
	delete(s.byName, name)
	if name == checkpointName {
		s.checkpoint = checkpoint{}
	}
}

func (s *store) decode(d document.Document) error {
	switch {
	case d.Name == checkpointName:
		if err := json.Unmarshal(d.Data, &s.checkpoint); err != nil || s.checkpoint.Format == format {
			return err
		}
		return fmt.Errorf("it has format %d, and this version of the plugin knows only format %d", s.checkpoint.Format, format)
	case strings.HasPrefix(d.Name, periodPrefix):
		var p ledger.Period[key]
		if err := json.Unmarshal(d.Data, &p); err != nil {
			return err
		}
		if nameOf(p) != d.Name || !p.End.After(p.Start) || slices.ContainsFunc(p.Rows, func(r row) bool { return r.Key.Role == "" }) {
			return fmt.Errorf("it isn't a valid period from %s to %s", p.Start, p.End)
		}
		s.byName[d.Name] = p
	}
	return nil
}

func (s *store) problem() error {
	if len(s.invalid) == 0 {
		return nil
	}
	return s.invalid[slices.Min(slices.Collect(maps.Keys(s.invalid)))]
}

// nameOf names a document after the period's first hour. So when hours merge into a day or month, the first hour's document is reused.
func nameOf(p ledger.Period[key]) string { return periodPrefix + p.Start.UTC().Format("2006-01-02T15") }

func (s *store) put(owner, name string, data []byte) document.Change {
	return document.Change{Key: document.Key{Owner: owner, Name: name}, Replaces: s.documents[name].Version, Audience: document.Masters, Data: data}
}

// replacePeriods returns the changes that replace the stored periods with the given ones. The new periods must be
// derived from s.periods, because unchanged rows are recognized by their address.
func (s *store) replacePeriods(owner string, next periods) (changes []document.Change) {
	kept := map[string]bool{}
	for _, p := range next {
		name := nameOf(p)
		kept[name] = true
		if old := s.byName[name].Rows; len(p.Rows) > 0 && (len(old) == 0 || &old[0] != &p.Rows[0]) { // changed rows are in a new slice
			p.Rows = fit(p.Rows)
			changes = append(changes, s.put(owner, name, encode(p)))
		}
	}
	for _, p := range s.periods {
		if d := s.documents[nameOf(p)]; !kept[d.Name] {
			changes = append(changes, document.Change{Key: d.Key, Replaces: d.Version, Delete: true})
		}
	}
	return changes
}
