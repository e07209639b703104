package compose

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

// key is the path to a value, such as {"services", "web", "ports", "80"}. A list item is identified by part of its
// text, because merging files changes list indexes. An empty string matches any item.
type key []string

func (k key) with(more ...string) key { return slices.Concat(k, more) }

// String joins the key's parts with dots, as compose-go's errors do.
func (k key) String() string {
	return strings.Join(slices.DeleteFunc(slices.Clone(k), func(part string) bool { return part == "" }), ".")
}

// position is a key's location in a file. If the key isn't in the file, the location of its closest ancestor is used instead.
type position struct {
	file string
	line int
	// depth is how many parts of the key were found.
	depth int
}

func (p position) orDeeper(other position) position {
	if other.depth > p.depth {
		return other
	}
	return p
}

// maxHops keeps a search from looping on circular anchors or `extends`. compose-go rejects such files anyway.
const maxHops = 16

func (all *sources) find(k key) position {
	best := position{file: all.merged[0].name}
	for _, s := range all.byPrecedence() {
		best = best.orDeeper(all.findIn(s, k, maxHops))
	}
	return best
}

// has reports whether a key is written in any file.
func (all *sources) has(k key) bool { return all.find(k).depth == len(k) }

func (all *sources) findIn(s *source, k key, hops int) (best position) {
	if s == nil || hops == 0 {
		return best
	}
	for _, document := range slices.Backward(s.documents) {
		best = best.orDeeper(descend(document, k, position{file: s.name}))
		if len(k) < 3 || k[0] != "services" {
			continue
		}
		if file, base := all.extended(s, child(child(child(document, "services"), k[1]), "extends")); base != "" {
			best = best.orDeeper(all.findIn(file, key{"services", base}.with(k[2:]...), hops-1))
		}
	}
	return best
}

// extended returns the file and the service name that an `extends` key refers to.
func (all *sources) extended(s *source, extends *yaml.Node) (*source, string) {
	if extends == nil {
		return nil, ""
	}
	if file := child(extends, "file"); file != nil {
		s = all.named(s.resolve(file.Value))
	}
	if service := child(extends, "service"); service != nil {
		return s, service.Value
	}
	return s, extends.Value
}

func descend(n *yaml.Node, k key, reached position) position {
	if len(k) == 0 {
		return reached
	}
	step := func(to *yaml.Node) position { return position{reached.file, to.Line, reached.depth + 1} }
	if name, value := entry(n, k[0], maxHops); name != nil {
		return descend(value, k[1:], step(name))
	}
	best := reached
	if n.Kind == yaml.SequenceNode {
		for _, item := range children(n) {
			if mentions(item, k[0]) {
				best = best.orDeeper(descend(item, k[1:], step(item)))
			}
		}
	}
	return best
}

// optionPrefix marks a part of a key as a mount option. So ":ro" finds the item "./a:/a:ro,z", but not a path with "ro" in it.
const optionPrefix = ":"

// mentions reports whether a list item contains text as a whole word, and not as part of a longer name or number.
func mentions(item *yaml.Node, text string) bool {
	if option, found := strings.CutPrefix(text, optionPrefix); found {
		parts := strings.Split(item.Value, ":")
		return len(parts) > 2 && slices.Contains(strings.Split(parts[len(parts)-1], ","), option)
	}
	has := func(n *yaml.Node) bool {
		words := strings.FieldsFunc(n.Value, func(r rune) bool { return strings.ContainsRune(":=/ ", r) })
		return n.Value == text || slices.Contains(words, text) || strings.Contains(text, "/") && strings.Contains(n.Value, text)
	}
	return text == "" || has(item) || slices.ContainsFunc(children(item), has)
}

// entry looks up a name in a YAML mapping, and in the mappings merged into it with <<.
func entry(mapping *yaml.Node, name string, hops int) (_, value *yaml.Node) {
	if mapping == nil || mapping.Kind != yaml.MappingNode || hops == 0 {
		return nil, nil
	}
	var merged []*yaml.Node
	for pair := range slices.Chunk(mapping.Content, 2) {
		switch value := unalias(pair[1]); {
		case pair[0].Value == name:
			return pair[0], value
		case pair[0].Value == "<<" && value.Kind == yaml.SequenceNode:
			merged = append(merged, children(value)...)
		case pair[0].Value == "<<":
			merged = append(merged, value)
		}
	}
	for _, m := range merged {
		if found, value := entry(m, name, hops-1); found != nil {
			return found, value
		}
	}
	return nil, nil
}

func child(mapping *yaml.Node, name string) *yaml.Node {
	_, value := entry(mapping, name, maxHops)
	return value
}

func children(n *yaml.Node) (all []*yaml.Node) {
	if n == nil {
		return nil
	}
	for i, c := range n.Content {
		if n.Kind != yaml.MappingNode || i%2 == 1 {
			all = append(all, unalias(c))
		}
	}
	return all
}

func unalias(n *yaml.Node) *yaml.Node {
	if n.Alias != nil {
		return n.Alias
	}
	return n
}
