// Package python has the source of the Python package mezzo_framework, so that a job can carry modules into a stock
// image. It imports only the standard library.
package python

import (
	"embed"
	"fmt"
	"regexp"
	"slices"
)

//go:embed mezzo_framework/*.py
var source embed.FS

// ownImport matches the only way in which the modules import each other.
var ownImport = regexp.MustCompile(`(?m)^\s*from \.(\w+) import `)

// Modules returns the files of some modules, such as "workers", and of those that they import, by their paths. The
// package's __init__.py is empty, because the real one imports the modules for frameworks.
func Modules(names ...string) (map[string]string, error) {
	files := map[string]string{"mezzo_framework/__init__.py": ""}
	for waiting := slices.Clone(names); len(waiting) > 0; waiting = waiting[1:] {
		path := "mezzo_framework/" + waiting[0] + ".py"
		if _, done := files[path]; done {
			continue
		}
		text, err := source.ReadFile(path)
		if err != nil {
			return nil, fmt.Errorf(`mezzo_framework has no module %.40q; use a name such as "jobs" or "workers"`, waiting[0])
		}
		files[path] = string(text)
		for _, match := range ownImport.FindAllStringSubmatch(files[path], -1) {
			waiting = append(waiting, match[1])
		}
	}
	return files, nil
}
