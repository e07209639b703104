package daemon

import (
	"context"
	"fmt"
	"log/slog"
	"reflect"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
	"github.com/mezzo-cluster/mezzo/internal/server/reread"
	"github.com/mezzo-cluster/mezzo/internal/version"
	"github.com/mezzo-cluster/mezzo/sdk/pemfile"
)

// Report describes a configuration for `mezzo config` and `mezzo doctor`, which read it as JSON.
type Report struct {
	// Invalid is the error that [Load] returned, if any. If it's set, the other fields are empty.
	Invalid  string    `json:"invalid,omitempty"`
	Settings []Setting `json:"settings"`
	Warnings []string  `json:"warnings"`
	// Unusable has an error for each key, certificate or secret that the scheduler couldn't load on this machine.
	Unusable []string `json:"unusable"`
	// Version is that of this program, and Format that of its store, for `mezzo cluster upgrade`.
	Version string `json:"version"`
	Format  int    `json:"format"`
}

// Setting is a value and its source, which is "file" or "default". Whoever shows it must hide passwords and sensitive variables.
type Setting struct {
	Name   string        `json:"name"`
	Value  any           `json:"value"`
	Source string        `json:"source"`
	File   string        `json:"file,omitempty"`
	Line   int           `json:"line,omitempty"`
	Uses   []hclfile.Use `json:"uses,omitempty"`
}

// Inspect loads a configuration and the files that it names. It changes nothing.
func Inspect(path string) (r Report) {
	c, err := Load(path)
	if err != nil {
		return Report{Invalid: err.Error()}
	}
	body, scope, err := sourceOf(path, nil)
	if err != nil {
		return Report{Invalid: err.Error()}
	}
	r.Version, r.Format = version.Mezzo(), store.Format
	r.addSettings("", reflect.ValueOf(*c), body, scope)
	for _, err := range c.loadFiles() {
		if err != nil {
			r.Unusable = append(r.Unusable, err.Error())
		}
	}
	c.warn(slog.New(warningsOf{slog.DiscardHandler, &r}))
	return r
}

// warningsOf is a log handler that adds each log message to a report's warnings.
type warningsOf struct {
	slog.Handler
	report *Report
}

func (warningsOf) Enabled(context.Context, slog.Level) bool { return true }

func (w warningsOf) Handle(_ context.Context, record slog.Record) error {
	w.report.Warnings = append(w.report.Warnings, record.Message)
	return nil
}

// addSettings adds the fields of a struct that gohcl has decoded from body, including the fields of nested blocks.
func (r *Report) addSettings(prefix string, v reflect.Value, body hcl.Body, scope *hclfile.Scope) {
	schema, _ := gohcl.ImpliedBodySchema(v.Interface())
	content, _ := body.Content(schema) // decoding has already validated the body
	for field, value := range v.Fields() {
		name, kind, _ := strings.Cut(field.Tag.Get("hcl"), ",")
		switch {
		case name == "", kind == "label":
		case kind == "block":
			for i, block := range content.Blocks.OfType(name) {
				r.addSettings(name+"."+block.Labels[0]+".", value.Index(i), block.Body, scope)
			}
		default:
			r.Settings = append(r.Settings, settingOf(prefix+name, value, content.Attributes[name], scope))
		}
	}
}

// settingOf describes one setting. The attribute is nil if the setting has its default value. The scope is nil for a JSON file.
func settingOf(name string, value reflect.Value, a *hcl.Attribute, scope *hclfile.Scope) Setting {
	s := Setting{Name: name, Source: "default"}
	if a != nil || !value.IsZero() || value.Kind() == reflect.Bool {
		s.Value = value.Interface()
	}
	if a != nil {
		s.Source, s.File, s.Line = "file", a.Range.Filename, a.Range.Start.Line
	}
	if a != nil && scope != nil {
		s.Uses = scope.Trace(a.Expr)
	}
	return s
}

// loadFiles tries to load the keys, certificates and secrets, and returns the errors. The result can contain nil entries.
func (c *Config) loadFiles() []error {
	log := slog.New(slog.DiscardHandler)
	_, keys := c.StoreOptions(log)
	_, trust := c.trust()
	all := []error{keys, trust}
	if c.CertFile != "" {
		if _, err := pemfile.KeyPair(c.CertFile, c.KeyFile); err != nil {
			all = append(all, fmt.Errorf("read cert_file and key_file: %w", err))
		}
	}
	for _, t := range c.Teams {
		if t.SecretFile == "" {
			continue
		}
		if _, err := reread.Secret(log, t.SecretFile); err != nil {
			all = append(all, fmt.Errorf("team %q: read secret_file: %w", t.Name, err))
		}
	}
	return all
}
