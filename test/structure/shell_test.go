package structure

import (
	"go/scanner"
	"go/token"
	"regexp"
	"strings"
	"testing"
)

const (
	// maxScriptLines is how many new lines of shell a Go string may have.
	maxScriptLines = 10
	// scriptBaseline is the last commit without that limit. Its scripts may stay in their strings.
	scriptBaseline = "57f3fcf33"
)

// weakCheck matches the checks in shell that pass when their command fails, or that set -e ignores.
var weakCheck = regexp.MustCompile(strings.Join([]string{
	`(^\s*|[{;] )! ([^|]|\|[^|])*$`,     // a statement that begins with !, unless || follows
	`(^\s*|[{;&] |['"])! [^|&;]* \| `,   // a negated pipeline
	`(eventually|await) ['"]! [^k]`,     // waiting for any error. kill -0 has no other one
	`(test|\[\[?) -z \\?"?\$\([^(]`,     // no output
	`if (on \S+ )?grep .*; then \w+ 1;`, // no match, or no file
	`refused \. `,                       // any message
}, "|"))

// scriptFiles returns the Go files and the scripts of the packages that use test/lan.
func scriptFiles(t *testing.T) (files []string) {
	t.Helper()
	users, err := runGit(t, "grep", "--untracked", "--files-with-matches", `mezzo/test/lan"$`, "--", "test/*.go")
	if err != nil {
		t.Fatal(err)
	}
	list := []string{"grep", "--untracked", "--files-with-matches", "", "--"}
	for user := range strings.Lines(users) {
		folder := user[:strings.LastIndex(user, "/")]
		list = append(list, ":(glob)"+folder+"/*.go", folder+"/*.sh")
	}
	out, err := runGit(t, list...)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Fields(out)
}

func TestNegativeChecksCanFail(t *testing.T) {
	t.Parallel()
	for _, file := range scriptFiles(t) {
		for i, line := range strings.Split(textOf(t, file), "\n") {
			if weakCheck.MatchString(line) {
				t.Errorf("%s:%d passes if its command fails: use lacks or refused (CONTRIBUTING.md#tests-in-shell)\n%s", file, i+1, line)
			}
		}
	}
}

func TestWeakCheckPattern(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]bool{
		`mezzo ps | { ! grep secret; }`:         true,
		`	! grep secret file`:                   true,
		`eventually '! on 1 pgrep sleep'`:       true,
		`true && ! mezzo ps | grep web`:         true,
		`[ -z "$(mezzo ps)" ]`:                  true,
		`if grep secret file; then exit 1; fi`:  true,
		`refused . mezzo ps`:                    true,
		`eventually "! kill -0 $pid"`:           false,
		`! grep -q old file || rm file`:         false,
		`find . ! -user carol; [ ! -e file ]`:   false,
		`eventually 'lacks secret mezzo ps -a'`: false,
	} {
		if weakCheck.MatchString(line) != want {
			t.Errorf("%s: want a match: %t", line, want)
		}
	}
}

// Lines count as new unless a Go file of the scriptBaseline commit has them, so old scripts can move, and change a little.
func TestLongScriptsAreInFiles(t *testing.T) {
	t.Parallel()
	baseline, err := runGit(t, "grep", "-h", "--no-line-number", "--no-color", "", scriptBaseline, "--", "test/*.go")
	if err != nil {
		t.Fatalf("%v (in a shallow clone, run git fetch --unshallow)", err)
	}
	old := map[string]bool{"": true}
	for line := range strings.Lines(baseline) {
		old[strings.TrimSpace(line)] = true
	}
	for _, file := range scriptFiles(t) {
		if !strings.HasSuffix(file, ".go") {
			continue
		}
		for line, script := range scriptsIn(textOf(t, file)) {
			added := 0
			for line := range strings.Lines(script) {
				if !old[strings.TrimSpace(line)] {
					added++
				}
			}
			if added > maxScriptLines {
				t.Errorf("%s:%d has %d new lines of shell in a string: move them to testdata, and use lan.Source", file, line, added)
			}
		}
	}
}

// shellLine matches a line that a script is likely to have, and a job file or a configuration isn't.
var shellLine = regexp.MustCompile(`(?m)^\s*(eventually|await|refused|lacks|as|on|serve|cluster|mezzo|echo) [^={\s]|^\s*\w+\(\) \{`)

// scriptsIn returns the strings of a Go file that look like scripts, by the lines on which they begin.
func scriptsIn(source string) map[int]string {
	var s scanner.Scanner
	file := token.NewFileSet().AddFile("", -1, len(source))
	s.Init(file, []byte(source), nil, 0)
	scripts := map[int]string{}
	for at, kind, text := s.Scan(); kind != token.EOF; at, kind, text = s.Scan() {
		if kind == token.STRING && shellLine.MatchString(text) {
			scripts[file.Line(at)] += text
		}
	}
	return scripts
}
