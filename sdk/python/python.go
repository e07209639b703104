// Package python embeds the source of the Python package mezzo_framework, so that a job can add its modules to a stock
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

// ownImport matches the import statement that the modules use to import each other. They use no other form.
var ownImport = regexp.MustCompile(`(?m)^\s*from \.(\w+) import `)

// Modules returns the source of the named modules, such as "workers", and of everything they import from this package, keyed by
// path. It includes an empty __init__.py, because the real one would import framework modules that may not be in the result.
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
