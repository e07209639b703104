package config

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/big"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
	pluginv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/plugin/v1"
)

const hidden = "(hidden)"

// Effective is a setting's effective value, and its source.
type Effective struct {
	// Name is the setting's dotted path, as in agent.images.registry.
	Name string `json:"name"`
	// Value is nil if the setting is unset and has no fixed default. Durations and sizes are written as in HCL. A secret is "(hidden)".
	Value any `json:"value"`
	// Source is "file", "lock" or "default".
	Source string        `json:"source"`
	File   string        `json:"file,omitempty"`
	Line   int           `json:"line,omitempty"`
	Uses   []hclfile.Use `json:"uses,omitempty"`
}

// Text returns the value in HCL.
func (e Effective) Text() string {
	switch e.Value {
	case nil:
		return "(not set)"
	case hidden:
		return hidden
	}
	return shownValue(nil, e.Value)
}

// Origin describes where the value came from, such as a file and line.
func (e Effective) Origin() string {
	text := cmp.Or(e.File, e.Source)
	if e.Line > 0 && e.File != clusterfile.DefaultsName {
		text += ":" + strconv.Itoa(e.Line)
	}
	for _, u := range e.Uses {
		text += ", " + u.Name + " from " + u.From
	}
	return text
}

// Effective lists all settings. The pluginDir argument is the default for plugin_dir, and the schemas map is keyed by
// LockKey. If a plugin has no schema, all values in its config block are hidden, because any of them could be a secret.
// The error describes the first invalid config block.
func (s *Settings) Effective(pluginDir string, schemas map[string]*pluginv1.Block) ([]Effective, error) {
	l := &listing{scope: s.scope}
	if s.Master != nil {
		pluginDir = cmp.Or(s.Master.PluginDir, pluginDir)
	} else {
		pluginDir = cmp.Or(s.Agent.PluginDir, pluginDir)
	}
	hostname, _ := os.Hostname() // on error, the host name shows as unset
	if s.Master != nil {
		m, body := *s.Master, inner(s.body, "master")
		m.Hostname, m.Advertise, m.RaftAdvertise, m.PluginDir = cmp.Or(m.Hostname, hostname), m.ClientAddress(), m.RaftAddress(), pluginDir
		l.fields("master", body, m.fields())
		for _, limit := range m.RateLimits {
			l.fields("master.rate_limit."+limit.Principal, inner(body, "rate_limit", limit.Principal), limit.fields())
		}
		l.security("master", body, m.TLS, m.Authentication)
	}
	if s.Agent != nil {
		a, body := *s.Agent, inner(s.body, "agent")
		a.Hostname, a.Advertise, a.PluginDir = cmp.Or(a.Hostname, hostname), cmp.Or(a.Advertise, a.Listen), pluginDir
		l.fields("agent", body, a.fields())
		l.fields("agent.images", inner(body, "images"), a.Images.fields())
		l.security("agent", body, a.TLS, a.Authentication)
	}
	l.fields("log", inner(s.body, "log"), s.Log.fields())
	if s.Tracing != nil {
		l.fields("tracing", inner(s.body, "tracing"), s.Tracing.fields())
	}
	var wrong error
	for _, p := range s.Plugins {
		wrong = cmp.Or(wrong, l.plugin(s, p, pluginDir, schemas[LockKey(p.Kind, p.Name)]))
	}
	for _, p := range s.disabled {
		l.add("plugin."+p.Kind+"."+p.Name+".enabled", false, inner(s.body, "plugin", p.Kind, p.Name).Attributes["enabled"])
	}
	return l.all, wrong
}

func inner(body *hclsyntax.Body, kind string, labels ...string) *hclsyntax.Body {
	for _, b := range body.Blocks {
		if b.Type == kind && slices.Equal(b.Labels, labels) {
			return b.Body
		}
	}
	return &hclsyntax.Body{}
}

type listing struct {
	scope *hclfile.Scope
	all   []Effective
}

// urlPassword matches a URL up to the end of its credentials.
var urlPassword = regexp.MustCompile(`(://)[^/@\s"]+@`)

// add appends a setting. The value must be encodable as JSON. The attribute is nil if the setting has its default value.
func (l *listing) add(name string, value any, a *hclsyntax.Attribute) {
	e := Effective{Name: name, Value: value, Source: "default"}
	if a != nil {
		e.Source, e.File, e.Line, e.Uses = "file", a.SrcRange.Filename, a.SrcRange.Start.Line, l.scope.Trace(a.Expr)
	}
	l.all = append(l.all, e.Masked())
}

// Masked returns the setting with its value converted to JSON types. It hides passwords in URLs, and values from sensitive variables.
func (e Effective) Masked() Effective {
	text, _ := json.Marshal(e.Value) // can't fail: settings are plain data
	e.Value = nil
	_ = decodeJSON(urlPassword.ReplaceAllString(string(text), "$1"+hidden+"@"), &e.Value)
	if slices.ContainsFunc(e.Uses, func(u hclfile.Use) bool { return u.Sensitive }) {
		e.Value = hidden
	}
	return e
}

func (l *listing) fields(block string, body *hclsyntax.Body, fields []field) {
	for _, f := range fields {
		a, value := body.Attributes[f.name], f.shown()
		if v := reflect.ValueOf(f.to).Elem(); a == nil && v.IsZero() && v.Kind() != reflect.Bool {
			value = nil
		}
		l.add(block+"."+f.name, value, a)
		if a != nil {
			l.entries(block+"."+f.name, a)
		}
	}
}

// entries lists each attribute or resource by itself, if they're merged from layers.
func (l *listing) entries(name string, a *hclsyntax.Attribute) {
	if merged, ok := a.Expr.(*clusterfile.Merged); ok {
		entries, _ := merged.Entries(l.scope.Context) // Load has reported any errors
		for _, e := range entries {
			l.add(name+"."+e.Key, e.Value, e.From)
		}
	}
}

// shown returns the field's value as an operator would write it, without secrets.
func (f field) shown() any {
	switch v := f.to.(type) {
	case *time.Duration:
		return v.String()
	case *int64:
		return shownSize(*v)
	case *[]*big.Int:
		serials := []string{}
		for _, serial := range *v {
			serials = append(serials, serial.Text(16))
		}
		return serials
	}
	if f.masked != nil {
		return f.masked()
	}
	return f.to
}

func shownSize(bytes int64) any {
	if text, err := strconv.Unquote(shownBytes(bytes)); err == nil {
		return text
	}
	return bytes
}

func (l *listing) security(daemon string, body *hclsyntax.Body, t *TLS, all []*Authentication) {
	if t != nil {
		l.fields(daemon+".tls", inner(body, "tls"), t.fields())
	}
	blocks := slices.DeleteFunc(slices.Clone(body.Blocks), func(b *hclsyntax.Block) bool { return b.Type != "authentication" })
	for i, a := range all {
		l.fields(fmt.Sprintf("%s.authentication[%d].%s", daemon, i, a.Scheme), blocks[i].Body, a.fields())
	}
}

func (l *listing) plugin(s *Settings, p Plugin, dir string, schema *pluginv1.Block) error {
	name, body, start := "plugin."+p.Kind+"."+p.Name, inner(s.body, "plugin", p.Kind, p.Name), len(l.all)
	if p.Drivers = p.DriverNames(); p.Source == "" {
		p.Binary = p.Path(dir)
	}
	l.fields(name, body, slices.DeleteFunc(p.fields(), func(f field) bool { return f.name == "enabled" }))
	for i := start; i < len(l.all); i++ {
		if e := &l.all[i]; e.Name == name+".sha256" && e.Source == "default" && e.Value != nil {
			e.Source, e.File = "lock", s.lockFile
		}
	}
	if p.Cgroup != nil {
		l.fields(name+".cgroup", inner(body, "cgroup"), p.Cgroup.fields())
	}
	if p.Registry != nil {
		l.fields(name+".registry", inner(body, "registry"), p.Registry.registryFields())
	}
	written := overridden(p.config.body, schema)
	if schema == nil {
		l.unknown(name+".config", written)
		return nil
	}
	text, err := p.JSON(schema)
	var values map[string]any
	if err == nil {
		err = decodeJSON(string(text), &values)
	}
	if err == nil {
		l.config(name+".config", written, schema, values)
	}
	return err
}

// unknown lists the attributes of a block that has no schema, with their values hidden.
func (l *listing) unknown(name string, body *hclsyntax.Body) {
	start := len(l.all)
	for key, a := range body.Attributes {
		l.add(name+"."+key, hidden, a)
	}
	slices.SortFunc(l.all[start:], func(a, b Effective) int { return cmp.Compare(a.Name, b.Name) })
	for _, b := range body.Blocks {
		l.unknown(strings.Join(append([]string{name, b.Type}, b.Labels...), "."), b.Body)
	}
}

// config lists the settings of a valid config block, or of a block nested in it. values is the JSON that the plugin receives.
func (l *listing) config(name string, body *hclsyntax.Body, schema *pluginv1.Block, values map[string]any) {
	for _, a := range schema.GetAttributes() {
		l.add(name+"."+a.GetName(), plain(a.GetType(), a.GetSensitive(), values[a.GetName()]), body.Attributes[a.GetName()])
	}
	for _, t := range schema.GetBlocks() {
		for i, b := range slices.DeleteFunc(slices.Clone(body.Blocks), func(b *hclsyntax.Block) bool { return b.Type != t.GetName() }) {
			path, value := name+"."+b.Type, values[b.Type]
			if list, ok := value.([]any); ok {
				path, value = fmt.Sprintf("%s[%d]", path, i), list[i]
			} else if len(b.Labels) > 0 {
				path, value = path+"."+b.Labels[0], value.(map[string]any)[b.Labels[0]]
			}
			l.config(path, b.Body, t.GetBlock(), value.(map[string]any))
		}
	}
}

// plain converts a value from a plugin's JSON to the form that an operator would write, and hides secrets. It modifies value in place.
func plain(t *pluginv1.Type, secret bool, value any) any {
	if secret && value != nil {
		return hidden
	}
	switch v := value.(type) {
	case []any:
		for i := range v {
			v[i] = plain(t.GetElement(), false, v[i])
		}
	case map[string]any:
		for key := range v {
			member := &pluginv1.Attribute{Type: t.GetElement()}
			if i := slices.IndexFunc(t.GetAttributes(), func(a *pluginv1.Attribute) bool { return a.GetName() == key }); i >= 0 {
				member = t.GetAttributes()[i]
			}
			v[key] = plain(member.GetType(), member.GetSensitive(), v[key])
		}
	case string:
		switch n, _ := strconv.ParseInt(v, 10, 64); t.GetKind() { // for the kinds below, v is always a valid number
		case pluginv1.Kind_KIND_DURATION:
			return time.Duration(n).String()
		case pluginv1.Kind_KIND_BYTES:
			return shownSize(n)
		case pluginv1.Kind_KIND_INT:
			return n
		}
	}
	return value
}
