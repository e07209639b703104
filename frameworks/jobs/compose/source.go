package compose

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/cli"
	"go.yaml.in/yaml/v4"

	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

// source is a Compose file. We parse it a second time because compose-go doesn't keep line numbers.
type source struct {
	name      string
	content   []byte
	documents []*yaml.Node
	// firstTab is the first line that was indented with a tab, or 0.
	firstTab int
}

type sources struct {
	// merged are the files that the user named, and the override file.
	merged []*source
	// others are the files referenced by `include` or `extends`.
	others []*source
}

func readSources(names []string, stdin []byte) (*sources, error) {
	if len(names) == 0 {
		return nil, errors.New("name a Compose file, such as compose.yaml")
	}
	all := &sources{}
	for _, name := range withOverride(names) {
		read := readSource
		if name == "-" {
			read = func(string) (*source, error) { return parseSource("stdin", stdin) }
		}
		s, err := read(name)
		if err != nil {
			return nil, err
		}
		if len(s.documents) == 0 && len(all.merged) == 0 {
			return nil, fmt.Errorf(`%s is empty; a Compose file has its services below the key "services"`, s.name)
		}
		all.merged = append(all.merged, s)
	}
	for _, s := range all.merged {
		if err := all.readReferences(s); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// withOverride adds the override file, such as compose.override.yaml, if `docker compose up` would use it in the project's folder.
func withOverride(names []string) []string {
	if len(names) > 1 || !slices.Contains(cli.DefaultFileNames, filepath.Base(names[0])) {
		return names
	}
	for _, name := range cli.DefaultOverrideFileNames {
		override := filepath.Join(filepath.Dir(names[0]), name)
		if _, err := os.Stat(override); err == nil {
			return []string{names[0], override}
		}
	}
	return names
}

func readSource(name string) (*source, error) {
	content, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	return parseSource(name, content)
}

func parseSource(name string, content []byte) (*source, error) {
	s := &source{name: name, content: textfile.Decode(content)}
	if err := s.parse(); err != nil {
		return s, s.parseWithoutTabs(err)
	}
	return s, nil
}

func (s *source) parse() error {
	s.documents = nil
	decoder := yaml.NewDecoder(bytes.NewReader(s.content))
	for {
		var document yaml.Node
		if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return fmt.Errorf("%s isn't valid YAML: %w", s.name, err)
		}
		s.documents = append(s.documents, document.Content...)
	}
}

var (
	tabIndent   = regexp.MustCompile(`(?m)^ *\t[ \t]*`)
	spaceIndent = regexp.MustCompile(`(?m)^ +[^\s#]`)
)

// parseWithoutTabs retries a file that failed to parse, after replacing its tab indentation with spaces. It gives up if the file
// mixes tabs and spaces: the structure then depends on the tab width, and a wrong guess could move a key to another service.
func (s *source) parseWithoutTabs(invalid error) error {
	first := tabIndent.FindIndex(s.content)
	if first == nil {
		return invalid
	}
	s.firstTab = s.lineAt(first[0])
	if spaceIndent.Match(s.content) {
		return fmt.Errorf("%w\n%w", invalid, s.tabError())
	}
	s.content = tabIndent.ReplaceAllFunc(s.content, func(indent []byte) []byte {
		return bytes.ReplaceAll(indent, []byte("\t"), []byte("  "))
	})
	return s.parse()
}

func (s *source) tabError() error {
	return fmt.Errorf("%s:%d: this line is indented with a tab, which YAML doesn't allow; replace the tabs with spaces", s.name, s.firstTab)
}

func (s *source) lineAt(offset int) int { return 1 + bytes.Count(s.content[:offset], []byte("\n")) }

// readReferences reads the files that a file includes or extends. It skips a missing file, because the name may contain
// a variable that hasn't been expanded.
func (all *sources) readReferences(from *source) error {
	for _, name := range from.references() {
		if all.named(name) != nil {
			continue
		}
		s, err := readSource(name)
		if s == nil {
			continue
		}
		if err != nil {
			return err
		}
		if s.firstTab != 0 {
			return s.tabError() // we can't replace the tabs, because compose-go reads this file directly
		}
		all.others = append(all.others, s)
		if err := all.readReferences(s); err != nil {
			return err
		}
	}
	return nil
}

func (s *source) references() (names []string) {
	var nodes []*yaml.Node
	for _, document := range s.documents {
		for _, item := range children(child(document, "include")) {
			paths := child(item, "path")
			nodes = append(append(nodes, item, paths), children(paths)...)
		}
		for _, service := range children(child(document, "services")) {
			nodes = append(nodes, child(child(service, "extends"), "file"))
		}
	}
	for _, n := range nodes {
		if n != nil && n.Kind == yaml.ScalarNode {
			names = append(names, s.resolve(n.Value))
		}
	}
	return names
}

func (s *source) resolve(name string) string {
	if filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(filepath.Dir(s.name), name)
}

func (all *sources) byPrecedence() []*source {
	list := slices.Clone(all.merged)
	slices.Reverse(list)
	return append(list, all.others...)
}

func (all *sources) named(name string) *source {
	for _, s := range all.byPrecedence() {
		if filepath.Clean(s.name) == filepath.Clean(name) {
			return s
		}
	}
	return nil
}

func (all *sources) findVariable(name string) position {
	use := regexp.MustCompile(`(?:^|[^$])\$\{?` + regexp.QuoteMeta(name) + `\b`)
	for _, s := range slices.Concat(all.merged, all.others) {
		for n, line := range strings.Split(string(s.content), "\n") {
			if use.MatchString(line) && !strings.HasPrefix(strings.TrimSpace(line), "#") {
				return position{file: s.name, line: n + 1}
			}
		}
	}
	return position{file: all.merged[0].name}
}
