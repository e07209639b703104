package jobfile

import (
	"bytes"
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/hclwrite"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
)

// Format returns a job file that contains the jobs, each formatted by FormatJob. The jobs must be valid.
func Format(jobs []job.Spec) ([]byte, error) {
	blocks := make([][]byte, len(jobs))
	for n := range jobs {
		text, _, err := FormatJob(jobs[n])
		if err != nil {
			return nil, err
		}
		blocks[n] = text
	}
	return bytes.Join(blocks, []byte("\n")), nil
}

// FormatJob formats a valid job as an HCL block, omitting defaults. A job submitted through an API can have settings that
// a job file can't express. FormatJob returns those as differences, and also lists them in a comment above the block.
func FormatJob(s job.Spec) (text []byte, differences []string, _ error) {
	undoScheduler(&s)
	if err := s.Normalize(); err != nil {
		return nil, nil, err
	}
	file := hclwrite.NewEmptyFile()
	appendBlocks(file.Body(), "job", reflect.ValueOf(withoutDefaults(&s)).Elem())
	differences = differencesFrom(&s, file.Bytes())
	var comment []byte
	if len(differences) > 0 {
		comment = []byte("# A job file can't say everything about this job. The block below differs from it:\n")
	}
	for _, line := range differences {
		comment = fmt.Appendf(comment, "#   %s\n", job.OneLine(line))
	}
	return append(comment, file.Bytes()...), differences, nil
}

// undoScheduler removes the settings that the scheduler added to a stored job.
func undoScheduler(s *job.Spec) {
	if s.HostNetwork {
		s.Task.Networks = []string{"host"}
	}
	s.Task = s.Task.WithoutDigests()
	s.Task.PrivateNetworks = slices.Clone(s.Task.PrivateNetworks)
	for n := range s.Task.PrivateNetworks {
		s.Task.PrivateNetworks[n].ID = ""
	}
	s.DispatchOf, s.ReserveIn, s.HostNetwork, s.Task.ClusterNetwork = "", "", false, false
	s.ImageVolumePrefix, s.PreviewBy, s.Person = "", "", ""
}

// differencesFrom parses text as a job file, and lists how the parsed job differs from the wanted one.
func differencesFrom(want *job.Spec, text []byte) []string {
	f, err := Read(want.Name, bytes.NewReader(text))
	if err != nil {
		return []string{err.Error()}
	}
	got, err := f.Jobs(nil)
	if err != nil {
		return []string{err.Error()}
	}
	return job.Diff(&job.Version{Spec: *want}, &job.Version{Spec: got[0]})
}

// form is a struct field's parsed hcl tag.
type form struct{ name, kind string }

// The values of form.kind. The kind of a required attribute is empty.
const (
	labelForm    = "label"
	blockForm    = "block"
	optionalForm = "optional"
)

func formOf(field reflect.StructField) form {
	name, kind, _ := strings.Cut(field.Tag.Get("hcl"), ",")
	return form{name, kind}
}

func newBlock(parent *hclwrite.Body, name string) *hclwrite.Block {
	if len(parent.Attributes())+len(parent.Blocks()) > 0 {
		parent.AppendNewline()
	}
	return parent.AppendNewBlock(name, nil)
}

func fillBlock(block *hclwrite.Block, v reflect.Value) {
	for field, value := range v.Fields() {
		switch f := formOf(field); {
		case field.Name == "GPUFraction" && !value.IsZero():
			block.Body().SetAttributeRaw("gpus", tokensOf(value))
		case f.name == "" || f.kind == blockForm:
		case f.kind == labelForm:
			block.SetLabels(append(block.Labels(), value.String()))
		case f.kind != optionalForm || !value.IsZero():
			block.Body().SetAttributeRaw(f.name, tokensOf(value))
		}
	}
	for field, value := range v.Fields() {
		if f := formOf(field); f.kind == blockForm {
			for _, item := range structsIn(value) {
				appendBlocks(block.Body(), f.name, item)
			}
		}
	}
}

// appendBlocks writes a struct as a block. If the struct is a task, its init steps and sidecars each get their own block.
func appendBlocks(parent *hclwrite.Body, name string, v reflect.Value) {
	main, isTask := reflect.TypeAssert[job.Task](v)
	if !isTask || !main.HasCompanions() {
		fillBlock(newBlock(parent, name), v)
		return
	}
	for _, m := range main.Members() {
		block := newBlock(parent, name)
		block.SetLabels([]string{m.Name})
		if m.Lifecycle != "" {
			block.Body().SetAttributeRaw("lifecycle", hclfile.QuoteTokens(string(m.Lifecycle)))
		}
		fillBlock(block, reflect.ValueOf(m.Task))
	}
}

func structsIn(v reflect.Value) (all []reflect.Value) {
	switch v.Kind() {
	case reflect.Struct:
		return []reflect.Value{v}
	case reflect.Pointer:
		return structsIn(v.Elem())
	case reflect.Slice:
		for _, item := range v.Seq2() {
			all = append(all, structsIn(item)...)
		}
	}
	return all
}

func tokensOf(v reflect.Value) hclwrite.Tokens {
	switch v.Kind() {
	case reflect.Pointer:
		return tokensOf(v.Elem())
	case reflect.String:
		return tokensOfText(v.String())
	case reflect.Map:
		return tokensOfMap(v)
	case reflect.Slice:
		var items []hclwrite.Tokens
		for _, item := range v.Seq2() {
			items = append(items, tokensOfItem(item))
		}
		return hclwrite.TokensForTuple(items)
	}
	return tokensOfScalar(v)
}

// tokensOfItem returns the expression for a list item. It never uses a heredoc, because a comma can't follow a heredoc.
func tokensOfItem(v reflect.Value) hclwrite.Tokens {
	if v.Kind() == reflect.String {
		return hclfile.QuoteTokens(v.String())
	}
	return tokensOf(v)
}

func tokensOfMap(v reflect.Value) hclwrite.Tokens {
	keys := v.MapKeys()
	slices.SortFunc(keys, func(a, b reflect.Value) int { return cmp.Compare(a.String(), b.String()) })
	entries := make([]hclwrite.ObjectAttrTokens, len(keys))
	for n, key := range keys {
		entries[n] = hclwrite.ObjectAttrTokens{Name: hclfile.QuoteTokens(key.String()), Value: tokensOf(v.MapIndex(key))}
		if name := key.String(); hclsyntax.ValidIdentifier(name) && name != "for" { // an unquoted "for" would begin a loop
			entries[n].Name = hclwrite.TokensForIdentifier(name)
		}
	}
	return hclwrite.TokensForObject(entries)
}
