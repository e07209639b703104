package main

import (
	"cmp"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// pluginSettings documents the config block of each shipped plugin. Some plugins can't be built or run on this machine,
// so it reads their struct tags from the source. The SDK derives a plugin's schema from the same tags.
func pluginSettings() parts {
	var index, sections string
	for _, dir := range must(filepath.Glob(filepath.Join(pluginsDir, "*-*"))) {
		index += fmt.Sprintf("- [%s](#%[1]s)\n", filepath.Base(dir))
		sections += plugin(dir)
	}
	return parts{"plugins": index + sections}
}

var pluginDoc = regexp.MustCompile(`serve\.Doc\(\s*"(.*)"\s*\)`)

func plugin(dir string) string {
	s, name, doc := readSource(dir), filepath.Base(dir), pluginDoc.FindStringSubmatch(read(filepath.Join(dir, "main.go")))
	roots := s.configRoots()
	require(doc != nil && len(roots) == 1, "%s needs serve.Doc in main.go, and one outermost struct with config tags, not %q", name, roots)
	kind, short, _ := strings.Cut(name, "-")
	return fmt.Sprintf("\n## %s\n\n%s Its block is `plugin %q %q`.\n\n%s", name, prose(doc[1]), kind, short, s.pluginBlock(roots[0], name, nil))
}

// configFields returns the fields of a struct that have config tags, including those of embedded structs.
func (s source) configFields(name string) (all []field) {
	for _, f := range s[name] {
		switch tag := f.tag.Get("config"); {
		case f.name == "" && tag == "" && f.base != name:
			all = append(all, s.configFields(f.base)...)
		case tag != "" && tag != "-":
			all = append(all, f)
		}
	}
	return all
}

// configRoots returns the top-level config structs. These have config tags, and aren't nested in another config struct.
func (s source) configRoots() (roots []string) {
	inner := map[string]bool{}
	for name, fields := range s {
		if slices.ContainsFunc(fields, func(f field) bool { return f.tag.Get("config") != "" }) {
			roots = append(roots, name)
			for _, f := range fields {
				inner[f.base] = true
			}
		}
	}
	return slices.DeleteFunc(roots, func(name string) bool { return inner[name] })
}

// pluginBlock returns the table for a struct, followed by the tables for its nested blocks. The path holds the enclosing blocks' names.
func (s source) pluginBlock(name, plugin string, path []string) string {
	var all []setting
	var blocks string
	for _, f := range s.configFields(name) {
		options := strings.Split(f.tag.Get("config"), ",")
		one := setting{name: options[0], doc: f.tag.Get("doc"), required: slices.Contains(options[1:], "required")}
		one.kind, one.value = pluginAttribute(f)
		if len(s.configFields(f.base)) > 0 {
			inner := append(slices.Clone(path), one.name)
			blocks += fmt.Sprintf("\n### %s: %s\n\n%s", plugin, strings.Join(inner, ", "), s.pluginBlock(f.base, plugin, inner))
			label := ""
			if strings.HasPrefix(f.goType, "map[") {
				label = cmp.Or(f.tag.Get("label"), "name")
			}
			one.name, one.kind = blockName(one.name, label), f.blockKind()
		}
		all = append(all, one)
	}
	return settingsTable(plugin, all) + blocks
}

// pluginAttribute returns two strings for an attribute's table row: its type with the allowed values, and its default in HCL syntax.
func pluginAttribute(f field) (kind, value string) {
	kind = kindOf(f.goType)
	value, given := f.tag.Lookup("default")
	switch {
	case given && slices.Contains([]string{"string", "duration", "size"}, kind):
		value = strconv.Quote(value)
	case !given && f.goType == "bool":
		value = "false"
	}
	if values := f.tag.Get("enum"); values != "" {
		kind = strings.Replace(kind, "string", `"`+strings.ReplaceAll(values, ",", `", "`)+`"`, 1)
	}
	switch least, most := f.tag.Get("min"), f.tag.Get("max"); {
	case least != "" && most != "":
		kind += ", " + least + " to " + most
	case most != "":
		kind += ", at most " + most
	case least != "" && least != "0":
		kind += ", at least " + least
	}
	return kind, value
}
