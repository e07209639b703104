package config

import (
	"fmt"

	"github.com/hashicorp/hcl/v2"

	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
)

// where has the positions of a block and its contents, for errors that are found later, when the block is used.
type where struct {
	at      hcl.Range
	places  map[string]hcl.Range // by the name of the attribute or block
	sources map[string][]byte
}

func newWhere(block *hcl.Block, content *hcl.BodyContent, sources map[string][]byte) where {
	w := where{at: block.DefRange, places: map[string]hcl.Range{}, sources: sources}
	for name, attribute := range content.Attributes {
		w.places[name] = attribute.Range
	}
	return w
}

// show adds a position to an error about an attribute or block. If the block doesn't have it, the position is the
// block's.
func (w where) show(name string, err error) error {
	at, ok := w.places[name]
	if !ok {
		at = w.at
	}
	return hclfile.NewError(hcl.Diagnostics{mistake(at, name, "%s", sentence(err))}, w.sources)
}

// At adds the position of an attribute to an error.
func (t *TLS) At(name string, err error) error { return t.where.show(name, err) }

// At adds the position of an attribute to an error. It returns nil for nil.
func (a *Authentication) At(name string, err error) error {
	if err == nil {
		return nil
	}
	return a.where.show(name, err)
}

func mistake(at hcl.Range, summary, format string, args ...any) *hcl.Diagnostic {
	return &hcl.Diagnostic{Severity: hcl.DiagError, Summary: summary, Detail: fmt.Sprintf(format, args...), Subject: &at}
}
