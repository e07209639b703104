// Command apidiff lists the changes between two checkouts that break programs written against the older one, and fails if there are any.
//
//	apidiff OLD NEW PATTERN...
//
// It uses the library of golang.org/x/exp/cmd/apidiff. That command can't compare whole modules in two folders with our version of x/tools.
package main

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "apidiff:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) < 3 {
		return errors.New("usage: apidiff OLD NEW PATTERN")
	}
	before, err := load(args[0], args[2:])
	if err != nil {
		return err
	}
	after, err := load(args[1], args[2:])
	if err != nil {
		return err
	}
	var broken []string
	for _, c := range apidiff.ModuleChanges(before, after).Changes {
		if !c.Compatible {
			broken = append(broken, c.Message)
		}
	}
	if len(broken) > 0 {
		return fmt.Errorf("incompatible changes:\n%s", strings.Join(broken, "\n"))
	}
	return nil
}

// load loads the packages that match the patterns. It leaves out commands and internal packages, which other modules can't import.
func load(dir string, patterns []string) (*apidiff.Module, error) {
	all, err := packages.Load(&packages.Config{Dir: dir, Mode: packages.NeedName | packages.NeedTypes}, patterns...)
	if err != nil {
		return nil, fmt.Errorf("load packages in %s: %w", dir, err)
	}
	if packages.PrintErrors(all) > 0 || len(all) < len(patterns) {
		return nil, fmt.Errorf("load packages in %s: some are missing or don't compile", dir)
	}
	m := &apidiff.Module{Path: "github.com/mezzo-cluster/mezzo"}
	for _, p := range all {
		if p.Name != "main" && !strings.Contains(p.PkgPath+"/", "/internal/") {
			m.Packages = append(m.Packages, p.Types)
		}
	}
	return m, nil
}
