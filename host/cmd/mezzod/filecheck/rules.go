package filecheck

import (
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
)

// rules say what a block can have.
type rules struct {
	labels     []string
	attributes map[string]rule
	blocks     map[string]*rules
	// byLabel is set if the rules depend on the block's label.
	byLabel map[string]*rules
	// unknown is set if only the machines can check the block.
	unknown bool
}

// rule says what an attribute can be. Its functions can be nil.
type rule struct {
	check       func(cty.Value) error
	hasSecret   func(cty.Value) bool
	ownFileOnly bool
}

// ownFileOnly has the settings that are particular to a machine, by block.
var ownFileOnly = map[string][]string{
	"master": {
		"listen", "advertise", "agent_listen", "agent_advertise", "raft_listen", "raft_advertise", "hostname", "data_dir",
		"raft_key_file", "join_key_file",
	},
	"agent": {
		"listen", "advertise", "masters", "hostname", "work_dir", "runtime_dir", "join_token", "join_token_file", "enrolled",
	},
	"tls":                   {"cert_file", "key_file", "ca_file"},
	"authentication shared": {"scheduler_key_file"},
	"scheduler": {
		"listen", "advertise", "raft_listen", "raft_advertise", "raft_peers", "masters", "data_dir",
		"cert_file", "key_file", "ca_file", "cluster_key_file", "raft_key_file", "encryption_key_file",
	},
}

func (r *rules) schema() *hcl.BodySchema {
	schema := &hcl.BodySchema{}
	for _, name := range slices.Sorted(maps.Keys(r.attributes)) {
		schema.Attributes = append(schema.Attributes, hcl.AttributeSchema{Name: name})
	}
	for _, name := range slices.Sorted(maps.Keys(r.blocks)) {
		schema.Blocks = append(schema.Blocks, hcl.BlockHeaderSchema{Type: name, LabelNames: r.blocks[name].labels})
	}
	return schema
}

// topLevel returns the rules for a machines block, without the scheduler.
func topLevel() *rules {
	all, authentication := map[string]*rules{}, &rules{labels: []string{"scheme"}, byLabel: map[string]*rules{}}
	for _, b := range config.Blocks() {
		all[b.Name] = &rules{attributes: map[string]rule{}}
		for _, a := range b.Attributes {
			all[b.Name].attributes[a.Name] = ruleOf(b.Name, a)
		}
		if scheme, ok := strings.CutPrefix(b.Name, "authentication "); ok {
			authentication.byLabel[scheme] = all[b.Name]
		}
	}
	all["authentication"] = authentication
	all["plugin"].labels, all["rate_limit"].labels = []string{"kind", "name"}, []string{"principal"}
	for outer, inner := range map[string][]string{
		"master": {"tls", "authentication", "rate_limit", "plugin", "log", "tracing"},
		"agent":  {"tls", "authentication", "images", "plugin", "log", "tracing"},
		"plugin": {"cgroup", "registry"},
	} {
		all[outer].blocks = map[string]*rules{}
		for _, name := range inner {
			all[outer].blocks[name] = all[name]
		}
	}
	return &rules{blocks: all}
}

func ruleOf(block string, a config.Attribute) rule {
	r := rule{check: a.Set, ownFileOnly: slices.Contains(ownFileOnly[block], a.Name)}
	switch {
	case a.Name == "drivers": // valid values depend on the plugin's kind
		r.check = nil
	case clusterfile.MergesByName(block + "." + a.Name):
		r.check = func(v cty.Value) error { return checkEntries(v, a) }
	case a.Name == "executor_environment_variables": // every task gets them, so they can't be kept from anybody who can read the file
	case a.Name == "docker_config": // it's either a path or the content
		r.hasSecret = func(v cty.Value) bool {
			return anyKnown(v, func(part cty.Value) bool { return part.Type() == cty.String && strings.Contains(part.AsString(), "{") })
		}
	case a.Secret:
		r.hasSecret = isWritten
	}
	return r
}

func checkEntries(v cty.Value, a config.Attribute) error {
	entries, err := clusterfile.Split(v)
	if err != nil {
		return err
	}
	text, err := clusterfile.Join(entries)
	if err != nil {
		return err
	}
	return a.Set(cty.StringVal(text))
}
