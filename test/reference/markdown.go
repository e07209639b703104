package main

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
)

func table(head []string, rows [][]string) string {
	line := func(cells []string) string {
		var b strings.Builder
		for _, c := range cells {
			b.WriteString("| " + strings.ReplaceAll(c, "|", `\|`) + " ")
		}
		return b.String() + "|\n"
	}
	text := line(head) + strings.Repeat("| --- ", len(head)) + "|\n"
	for _, r := range rows {
		text += line(r)
	}
	return text
}

func code(text string) string {
	if text == "" {
		return ""
	}
	return "`" + text + "`"
}

// special matches the text that the prose function has to format: code, a docs path with its anchor, an HCL value, a
// name with underscores, or a Markdown special character.
var special = regexp.MustCompile("`[^`]+`" + `|docs/[\w/-]+\.md(#[\w-]+)?|\["[^]]*\]|\{ [^}]* \}|"[^"]*"|\b[a-z][a-z0-9.]*(_[a-z0-9]+)+\b|[*<\[\\$]`)

// prose turns the plain text of a comment or a help message into one line of Markdown.
func prose(text string) string {
	return special.ReplaceAllStringFunc(strings.Join(strings.Fields(text), " "), func(s string) string {
		switch {
		case len(s) == 1:
			return `\` + s
		case s[0] == '`':
			return s
		case strings.HasPrefix(s, "docs/"):
			return fmt.Sprintf("[%s](%s)", filepath.Base(s), filepath.ToSlash(must(filepath.Rel(pagesDir, s))))
		}
		return code(s)
	})
}

// setting is an attribute or a block of an HCL file. The value field holds its default, formatted as HCL.
type setting struct {
	name, kind, value, doc string
	required               bool
}

// settingsTable returns the table of a block. It fails if a setting has no description.
func settingsTable(block string, all []setting) string {
	var rows [][]string
	for _, s := range all {
		require(s.doc != "", "%s: %s has no description: give its field a comment that begins with its name, or in a plugin a doc tag", block, s.name)
		value := code(s.value)
		switch {
		case s.required:
			value = "required"
		case strings.Contains(strings.ToLower(s.doc), "by default"): // the description already gives the real default
			value = ""
		}
		rows = append(rows, []string{code(s.name), prose(s.kind), value, prose(s.doc)})
	}
	return table([]string{"Name", "Type", "Default", "Meaning"}, rows)
}

// kindOf returns the name that the docs use for a Go type, such as "list of strings".
func kindOf(goType string) string {
	goType = strings.TrimPrefix(goType, "*")
	if element, ok := strings.CutPrefix(goType, "[]"); ok {
		return "list of " + kindOf(element) + "s"
	}
	if element, ok := strings.CutPrefix(goType, "map[string]"); ok {
		return "map of " + kindOf(element) + "s"
	}
	switch name := goType[strings.LastIndex(goType, ".")+1:]; {
	case name == "bool":
		return name
	case name == "Duration":
		return "duration"
	case name == "Bytes":
		return "size"
	case strings.HasPrefix(name, "float"):
		return "number"
	case strings.HasPrefix(strings.TrimPrefix(name, "u"), "int"):
		return "integer"
	}
	return "string"
}
