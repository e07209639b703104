// Package policyset represents a folder of policies in memory, in the form that the masters share. `mezzo policy push` writes such
// a set to a document, and authorizer-opa reads it. Both compute revisions with this package, so they agree on a folder's revision.
//
// It imports only the standard library.
package policyset

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"unicode/utf8"
)

// Document is the name of the document that holds an authorizer's policies. The document's owner field is the authorizer's name.
const Document = "policies"

// ToolsFolder names the temporary folder where an authorizer's tools unpack a set. It's stripped from file paths in messages.
const ToolsFolder = "pushed-policies"

// TestSuffix is the suffix of the names of test files.
const TestSuffix = "_test.rego"

// Set maps the path of each policy, test and data file to its content. Paths are relative, with slashes.
type Set map[string]string

// encoded is a Set in a document. Later versions may add fields.
type encoded struct {
	Files Set `json:"files"`
}

// Decode returns the set in a document's data.
func Decode(data []byte) (Set, error) {
	var e encoded
	if err := json.Unmarshal(data, &e); err != nil {
		return nil, fmt.Errorf("decode the shared policies: %w", err)
	}
	for name := range e.Files {
		if !fs.ValidPath(name) || strings.Contains(name, `\`) || strings.Contains("/"+name, "/.") || Ignored(name, false) {
			return nil, fmt.Errorf("the shared policies have a file with the invalid name %q", name)
		}
	}
	return e.Files, nil
}

// Encode returns the data of the set's document. Equal sets have equal data.
func (s Set) Encode() ([]byte, error) {
	for _, name := range s.Names() {
		if strings.Contains(name, `\`) || !utf8.ValidString(name) {
			return nil, fmt.Errorf("rename the file %q: not every machine can use this name", name)
		}
		if !utf8.ValidString(s[name]) {
			return nil, fmt.Errorf("%s isn't valid UTF-8; save it in that encoding", name)
		}
	}
	return json.Marshal(encoded{Files: s})
}

// Names returns the file names in the order that a directory walk would visit them.
func (s Set) Names() []string {
	return slices.SortedFunc(maps.Keys(s), func(a, b string) int { return slices.Compare(strings.Split(a, "/"), strings.Split(b, "/")) })
}

// Revision identifies the policies and their data. It ignores test files, because they don't affect decisions.
func (s Set) Revision() string { return Revision(s) }

// Revision identifies the policies and data of several sets that are loaded together.
func Revision(sets ...Set) string {
	sum := sha256.New()
	for _, s := range sets {
		for _, name := range s.Names() {
			if !strings.HasSuffix(name, TestSuffix) {
				fmt.Fprintf(sum, "%s %d\n", name, len(s[name]))
				_, _ = io.WriteString(sum, s[name]) // a hash never fails
			}
		}
	}
	return hex.EncodeToString(sum.Sum(nil))[:16]
}

// Ignored reports whether a set leaves out a file or folder. Sets contain only policy and data files, and nothing hidden.
func Ignored(name string, isFolder bool) bool {
	base := path.Base(name)
	if strings.HasPrefix(base, ".") && base != "." && base != ".." {
		return true
	}
	return !isFolder && !slices.Contains([]string{".rego", ".json", ".yaml", ".yml"}, path.Ext(base))
}
