package config

import (
	"github.com/zclconf/go-cty/cty"

	"github.com/mezzo-cluster/mezzo/host/internal/telemetry"
)

// Block is a kind of block that a configuration can have.
type Block struct {
	// Name is the block's type, followed by its scheme if the block has one.
	Name string
	// Defaults points to the block's struct, filled with its default values.
	Defaults   any
	Attributes []Attribute
}

// Attribute is a setting in a block.
type Attribute struct {
	Name     string
	Required bool
	// Value points to a field of the block's Defaults.
	Value any
	// Kind describes the accepted values, such as "path". It's empty if the type of Value is enough.
	Kind string
	// Set checks a value that is known and not null, and stores it in Value.
	Set func(cty.Value) error
	// Secret is set if the value can have secrets.
	Secret bool
}

// Blocks lists all settings that Load accepts, for the reference in the docs and the check of the cluster's file.
func Blocks() []Block {
	var all []Block
	add := func(name string, defaults any, fields []field) {
		b := Block{Name: name, Defaults: defaults}
		for _, f := range fields {
			b.Attributes = append(b.Attributes, Attribute{
				Name: f.name, Required: f.required, Value: f.to, Kind: f.kind, Set: f.set, Secret: f.masked != nil,
			})
		}
		all = append(all, b)
	}
	master, limit, agent, tls := newMaster(), newRateLimit(""), newAgent(), &TLS{}
	plugin, cgroup, log, tracing := newPlugin(), &Cgroup{}, newLog(), newTracing()
	add("master", master, master.fields())
	add("rate_limit", &limit, limit.fields())
	add("agent", agent, agent.fields())
	add("images", &agent.Images, agent.Images.fields())
	add("tls", tls, tls.fields())
	for _, scheme := range schemes {
		a := newAuthentication(scheme)
		add("authentication "+scheme, a, a.fields())
	}
	add("plugin", &plugin, plugin.fields())
	add("cgroup", cgroup, cgroup.fields())
	add("registry", &agent.Images, agent.Images.registryFields())
	add("log", (*telemetry.LogConfig)(&log), log.fields())
	add("tracing", tracing, tracing.fields())
	return all
}
