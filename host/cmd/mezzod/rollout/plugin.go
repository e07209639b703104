package rollout

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"

	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
)

// Plugin names a plugin whose version the cluster's file may set.
type Plugin struct{ Kind, Name string }

// ErrNoRollout means that the history has no rollout that has changed a plugin's version.
var ErrNoRollout = errors.New("no rollout to take back")

// versionsIn returns the places where a text sets the plugin's version, named after the blocks around them. The ranges refer to source.
func (p Plugin) versionsIn(text string) (source string, places map[string]hcl.Range) {
	source, places = string(hclfile.Text([]byte(text))), map[string]hcl.Range{}
	if file, err := clusterfile.Parse("", []byte(source)); err == nil { // the masters store only texts that parse
		for _, g := range file.Groups {
			p.findVersions(places, g.Name, g.Block.Body)
		}
	}
	return source, places
}

func (p Plugin) findVersions(found map[string]hcl.Range, place string, body *hclsyntax.Body) {
	for _, b := range body.Blocks {
		version := b.Body.Attributes["version"]
		if b.Type != "plugin" {
			p.findVersions(found, place+"/"+b.Type, b.Body)
		} else if slices.Equal(b.Labels, []string{p.Kind, p.Name}) && version != nil && !isNull(version.Expr) {
			found[place] = version.Expr.Range()
		}
	}
}

func isNull(e hcl.Expression) bool {
	value, problems := e.Value(nil)
	return !problems.HasErrors() && value.RawEquals(cty.NullVal(cty.DynamicPseudoType))
}

// replaceVersions returns a text with other expressions for the plugin's version. Comments and spacing stay as they are.
func (p Plugin) replaceVersions(text string, expression func(place, old string) string) string {
	source, places := p.versionsIn(text)
	edited := source
	lastFirst := func(a, b string) int { return places[b].Start.Byte - places[a].Start.Byte }
	for _, place := range slices.SortedFunc(maps.Keys(places), lastFirst) {
		start, end := places[place].Start.Byte, places[place].End.Byte
		edited = edited[:start] + expression(place, source[start:end]) + edited[end:]
	}
	if edited == source {
		return text // with its own line ends, so that it's still the same revision
	}
	return edited
}

// withVersionsOf returns a text with the versions that another one has in the same blocks.
func (p Plugin) withVersionsOf(text, other string) string {
	source, places := p.versionsIn(other)
	return p.replaceVersions(text, func(place, old string) string {
		if at, found := places[place]; found {
			return source[at.Start.Byte:at.End.Byte]
		}
		return old
	})
}

// Has reports whether the current file sets the plugin's version.
func (s Stored) Has(p Plugin) bool {
	_, places := p.versionsIn(s.Document.Current.Text)
	return len(places) > 0
}

// Upgrade returns the change that sets the plugin's version in all blocks that have one.
func (s Stored) Upgrade(p Plugin, version string) (Change, error) {
	literal := fmt.Sprintf("%q", version) // a version has no characters that HCL quotes differently
	return s.changePlugin(p, p.replaceVersions(s.Document.Current.Text, func(_, _ string) string { return literal }))
}

// TakeBack returns the change that undoes the last rollout of the plugin, and keeps all other changes. It never goes further back.
func (s Stored) TakeBack(p Plugin) (Change, error) {
	undone := false // whether the next newer entry is a rollback
	for i, e := range s.History.Entries {
		before, err := s.Revision(e.Replaces)
		counts := e.Outcome == Applied || e.Outcome == Unfinished && (i == 0 || undone)
		if err != nil || !counts || p.withVersionsOf(e.Revision.Text, before.Text) == e.Revision.Text {
			undone = e.Rollback
			continue
		}
		if e.Rollback { // repeat it, in case it was interrupted
			before = e.Revision
		}
		change, err := s.changePlugin(p, p.withVersionsOf(s.Document.Current.Text, before.Text))
		change.rollback = true
		return change, err
	}
	return Change{}, fmt.Errorf("%s %q has %w", p.Kind, p.Name, ErrNoRollout)
}

// changePlugin refuses to drop an unfinished rollout that has other changes than the plugin's version.
func (s Stored) changePlugin(p Plugin, text string) (Change, error) {
	if last := s.unfinished(); last != nil && len(s.Document.Assignments) > 0 && p.withVersionsOf(last.Revision.Text, text) != text {
		return Change{}, fmt.Errorf("the rollout of revision %d is unfinished; finish it first, or run `mezzo cluster rollback`",
			last.Revision.Number)
	}
	return s.ChangeTo(text), nil
}
