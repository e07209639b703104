package migrate

import (
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/zclconf/go-cty/cty/gocty"
)

// The paths of blocks. Slashes separate blocks, and spaces their labels. A path that begins with a slash is in the daemon's
// block.
const (
	drf       = "plugin allocator drf/config"
	opa       = "plugin authorizer opa"
	zookeeper = "plugin hook zookeeper/config"
	cgroups   = "plugin isolator cgroups/config"
	cni       = "plugin isolator cni/config"
	ports     = cni + "/ports"
	disk      = "plugin isolator disk/config"
	gpu       = "plugin isolator gpu/config"
)

// find returns the block at a path. If it's missing, find adds it or returns nil.
func (m *Migration) find(path string, add bool) *hclwrite.Body {
	body := m.hcl.Body()
	if path == "" || path[0] == '/' {
		path = m.options.Daemon + path
	}
	for step := range strings.SplitSeq(path, "/") {
		words := strings.Split(step, " ")
		block := body.FirstMatchingBlock(words[0], words[1:])
		if block == nil && !add {
			return nil
		}
		if block == nil {
			block = body.AppendNewBlock(words[0], words[1:])
		}
		body = block.Body()
	}
	return body
}

func (m *Migration) block(path string) *hclwrite.Body { return m.find(path, true) }

// set sets the attribute at a path.
func (m *Migration) set(path string, value any) {
	last := strings.LastIndex(path, "/")
	setIn(m.block(path[:last]), path[last+1:], value)
}

// setIn sets an attribute to a string, number or bool, or a slice or map of strings.
func setIn(body *hclwrite.Body, name string, value any) {
	if list, ok := value.([]string); ok {
		value = append([]string{}, list...) // nil would become null
	}
	t, _ := gocty.ImpliedType(value) // these types can't fail
	v, _ := gocty.ToCtyValue(value, t)
	body.SetAttributeValue(name, v)
}

// text returns the configuration file.
func (m *Migration) text() []byte {
	arrange(m.hcl.Body())
	return hclwrite.Format(m.hcl.Bytes())
}

// arrange moves blocks behind the attributes, separates them by empty lines, and drops empty config blocks.
func arrange(body *hclwrite.Body) {
	for i, block := range slices.Clone(body.Blocks()) {
		body.RemoveBlock(block)
		if inner := block.Body(); block.Type() == "config" && len(inner.Attributes())+len(inner.Blocks()) == 0 {
			continue
		}
		if i > 0 || len(body.Attributes()) > 0 {
			body.AppendNewline()
		}
		arrange(body.AppendBlock(block).Body())
	}
}

// describe returns the path of an attribute in words.
func describe(path string) string {
	steps := split(strings.Replace(path, "/config/", "/", 1), "/")
	slices.Reverse(steps)
	return strings.Join(steps, " in ")
}
