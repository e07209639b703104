package structure

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const manualIndex = "docs/README.md"

var (
	codeBlock  = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	inlineCode = regexp.MustCompile("`[^`\n]*`")
	link       = regexp.MustCompile(`\[([^\]]*)\]\(([^)\s]+)\)`)
	heading    = regexp.MustCompile(`(?m)^#+ (.*)$`)
	indexEntry = regexp.MustCompile(`(?m)^- \[[^\]]+\]\(([^)#]+)\)`)
	notInSlug  = regexp.MustCompile(`[^\pL\pN _-]`)
	// mention matches a page that a program or a configuration names.
	mention   = regexp.MustCompile(`\b(docs/[\w/-]+|[A-Z]{6,})\.md(#[\w-]+)?`)
	generated = regexp.MustCompile(`(?s)\A<!-- Generated .*|<!-- generated: .*?<!-- end generated -->`)
)

// repositoryFiles returns the files that people wrote.
func repositoryFiles(t *testing.T) (files []string) {
	t.Helper()
	err := fs.WalkDir(os.DirFS("../.."), ".", func(file string, e fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case e.IsDir() && (slices.Contains([]string{"bin", "data", "dist", "site"}, file) || slices.Contains([]string{".git", "testdata", "node_modules", "__pycache__"}, e.Name())):
			return fs.SkipDir
		case e.Type().IsRegular():
			files = append(files, file)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func pages(t *testing.T) []string {
	t.Helper()
	return slices.DeleteFunc(repositoryFiles(t), func(file string) bool { return path.Ext(file) != ".md" })
}

// linksOf returns the targets of a page's links, as paths relative to the repository's root. It skips external links.
func linksOf(t *testing.T, page string) (targets []string) {
	t.Helper()
	text := inlineCode.ReplaceAllString(codeBlock.ReplaceAllString(textOf(t, page), ""), "")
	for _, m := range link.FindAllStringSubmatch(text, -1) {
		if strings.Contains(m[2], "://") {
			continue
		}
		file, anchor, anchored := strings.Cut(m[2], "#")
		target := path.Join(path.Dir(page), cmp.Or(file, path.Base(page)))
		if anchored {
			target += "#" + anchor
		}
		targets = append(targets, target)
	}
	return targets
}

// anchorsOf returns the anchors that GitHub gives a page's headings.
func anchorsOf(t *testing.T, page string) (anchors []string) {
	t.Helper()
	seen := map[string]int{}
	for _, m := range heading.FindAllStringSubmatch(codeBlock.ReplaceAllString(textOf(t, page), ""), -1) {
		slug := strings.ReplaceAll(notInSlug.ReplaceAllString(strings.ToLower(link.ReplaceAllString(m[1], "$1")), ""), " ", "-")
		if seen[slug]++; seen[slug] > 1 {
			slug += fmt.Sprint("-", seen[slug]-1)
		}
		anchors = append(anchors, slug)
	}
	return anchors
}

// anchorCache has the anchors of the pages that a test has read, because many links lead to the same long pages.
type anchorCache map[string][]string

func (c anchorCache) of(t *testing.T, page string) []string {
	t.Helper()
	if _, ok := c[page]; !ok {
		c[page] = anchorsOf(t, page)
	}
	return c[page]
}

func checkTarget(t *testing.T, anchors anchorCache, from, target string) {
	t.Helper()
	file, anchor, anchored := strings.Cut(target, "#")
	if _, err := fs.Stat(os.DirFS("../.."), file); err != nil {
		t.Errorf("%s points to %s, which doesn't exist", from, file)
	} else if anchored && !slices.Contains(anchors.of(t, file), anchor) {
		t.Errorf("%s points to %s, which has no heading for #%s", from, file, anchor)
	}
}

func TestLinks(t *testing.T) {
	t.Parallel()
	anchors := anchorCache{}
	for _, page := range pages(t) {
		for _, target := range linksOf(t, page) {
			checkTarget(t, anchors, page, target)
		}
	}
}

// Help, errors, comments and example files name pages that exist.
func TestMentionedPagesExist(t *testing.T) {
	t.Parallel()
	anchors := anchorCache{}
	for _, file := range repositoryFiles(t) {
		for _, target := range mention.FindAllString(textOf(t, file), -1) {
			checkTarget(t, anchors, file, target)
		}
	}
}

// The README links to only a few pages, and leaves the rest to the manual's index.
func TestReadmeHasFewLinks(t *testing.T) {
	t.Parallel()
	const maxLinks = 16
	links := slices.DeleteFunc(linksOf(t, "README.md"), func(target string) bool { return !strings.Contains(target, ".md") })
	if len(links) > maxLinks {
		t.Errorf("the README links to %d pages, and may link to %d: list the others in %s", len(links), maxLinks, manualIndex)
	}
	if !slices.Contains(links, manualIndex) {
		t.Errorf("the README has no link to %s", manualIndex)
	}
}

// The index links to what people look for most.
func TestIndexHasShortcuts(t *testing.T) {
	t.Parallel()
	first := linksOf(t, manualIndex)
	for _, want := range []string{
		"docs/reference/policy-input.md#input", "docs/docker.md#run-postgresql-redis-and-nginx", "docs/masters.md#replace-a-master",
		"docs/plugins.md#ship-a-plugin", "docs/troubleshooting.md#a-task-doesnt-start",
	} {
		if !slices.Contains(first, want) {
			t.Errorf("%s has no link to %s", manualIndex, want)
		}
	}
}

// The index is also the site's navigation; see tools/site/hooks.py. The design pages are linked from the architecture page.
func TestNavigationHasEveryPage(t *testing.T) {
	t.Parallel()
	entries := map[string]int{manualIndex: 1}
	for _, m := range indexEntry.FindAllStringSubmatch(textOf(t, manualIndex), -1) {
		entries[path.Join("docs", m[1])]++
	}
	design := linksOf(t, "docs/architecture.md")
	for _, page := range pages(t) {
		if !strings.HasPrefix(page, "docs/") || path.Dir(page) == "docs/design" && slices.Contains(design, page) {
			continue
		}
		if entries[page] != 1 {
			t.Errorf("%s must begin one item of the lists in %s, and begins %d", page, manualIndex, entries[page])
		}
	}
}

// A guide should cover one task, so a long guide must be split. Words are counted the way wc counts them. Generated text doesn't count.
func TestGuidesAreShort(t *testing.T) {
	t.Parallel()
	const maxWords = 2_500
	notGuides := []string{"docs/architecture.md", "docs/benchmarks.md"}
	for _, page := range pages(t) {
		if path.Dir(page) != "docs" || slices.Contains(notGuides, page) {
			continue
		}
		words := len(strings.Fields(generated.ReplaceAllString(textOf(t, page), "")))
		if words > maxWords {
			t.Errorf("%s has %d words, and a guide may have %d: split it, or move facts to the reference", page, words, maxWords)
		}
	}
}

// The manual describes one release. What differs in older ones belongs in the upgrade guide.
func TestOnlyUpgradeGuideNamesOldReleases(t *testing.T) {
	t.Parallel()
	var old []string
	for _, m := range regexp.MustCompile(`(?m)^## (\d+\.\d+\.\d+)$`).FindAllStringSubmatch(textOf(t, "CHANGELOG.md"), -1)[1:] {
		old = append(old, regexp.QuoteMeta(m[1]))
	}
	named := regexp.MustCompile(`[ (]v?(` + strings.Join(old, "|") + `)\b`)
	// The other pages have such numbers as versions of plugins and of other people's programs.
	exempt := []string{"docs/upgrade.md", "docs/extensions.md", "docs/reference/compatibility.md"}
	for _, page := range pages(t) {
		if !strings.HasPrefix(page, "docs/") && page != "README.md" || slices.Contains(exempt, page) {
			continue
		}
		for line := range strings.Lines(codeBlock.ReplaceAllString(textOf(t, page), "")) {
			if named.MatchString(line) {
				t.Errorf("%s names an old release; move that to docs/upgrade.md:\n%s", page, line)
			}
		}
	}
}
