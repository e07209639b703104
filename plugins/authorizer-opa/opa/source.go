package opa

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/open-policy-agent/opa/v1/loader"

	"github.com/mezzo-cluster/mezzo/internal/cluster/policyset"
	"github.com/mezzo-cluster/mezzo/sdk"
)

const testSuffix = policyset.TestSuffix

// read parses the policies and data in the given files and directories. If files are invalid, the error
// contains a loader.Errors.
func read(paths []string, leaveOut loader.Filter) (*loader.Result, error) {
	files, err := loader.NewFileLoader().Filtered(paths, leaveOut)
	if err != nil {
		return nil, fmt.Errorf("read policies: %w", err)
	}
	if len(files.Modules) == 0 {
		return nil, fmt.Errorf("no .rego file in %s", strings.Join(paths, ", "))
	}
	return files, nil
}

// ignored reports whether the loader should skip a file or directory: hidden ones, tests, and files that
// are neither policies nor data.
func ignored(path string, info fs.FileInfo, depth int) bool {
	return ignoredByTests(path, info, depth) || !info.IsDir() && strings.HasSuffix(info.Name(), testSuffix)
}

// ignoredByTests is like ignored, but doesn't skip tests.
func ignoredByTests(_ string, info fs.FileInfo, _ int) bool {
	return policyset.Ignored(info.Name(), info.IsDir())
}

// withTests adds the test file NAME_test.rego for each policy file NAME.rego. Directories already include
// their tests.
func withTests(paths []string) []string {
	out := slices.Clone(paths)
	for _, path := range paths {
		name, ok := strings.CutSuffix(path, ".rego")
		if !ok || strings.HasSuffix(path, testSuffix) || slices.Contains(paths, name+testSuffix) {
			continue
		}
		if info, err := os.Stat(name + testSuffix); err == nil && !info.IsDir() {
			out = append(out, name+testSuffix)
		}
	}
	return out
}

// checkPaths returns an error if a path isn't absolute or doesn't exist.
func checkPaths(paths []string) error {
	for _, path := range paths {
		if !filepath.IsAbs(path) {
			return sdk.Errorf(sdk.InvalidArgument, "path %q is not absolute", path)
		}
		if _, err := os.Stat(path); err != nil {
			return sdk.Errorf(sdk.InvalidArgument, "read policies: %w", err)
		}
	}
	return nil
}

// fingerprint returns an ID for the content of the paths. It's the same after a restart, and changes with
// the content.
func fingerprint(paths []string) (string, error) {
	sets := make([]policyset.Set, len(paths))
	for i, root := range paths {
		sets[i] = policyset.Set{}
		err := walk(root, func(rel string, data []byte) { sets[i][filepath.ToSlash(rel)] = string(data) })
		if errors.Is(err, fs.ErrNotExist) {
			return "", fmt.Errorf("%s does not exist", root)
		}
		if err != nil {
			return "", fmt.Errorf("read policies: %w", err)
		}
	}
	return policyset.Revision(sets...), nil
}

// walk reads every file below root that isn't ignored.
func walk(root string, file func(rel string, data []byte)) error {
	return find(root, func(path string, info fs.FileInfo) error {
		if info.IsDir() {
			return nil
		}
		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(root, path)
		if err != nil {
			return err
		}
		file(rel, data)
		return nil
	})
}

// find calls found for path and everything below it that isn't ignored, in order. It follows links like
// OPA's loader; otherwise, changes behind a link would go unnoticed.
func find(path string, found func(path string, info fs.FileInfo) error) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if ignored(path, info, 0) {
		return nil
	}
	if err := found(path, info); err != nil || !info.IsDir() {
		return err
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if err := find(filepath.Join(path, e.Name()), found); err != nil {
			return err
		}
	}
	return nil
}
