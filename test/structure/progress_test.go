package structure

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// toyCheckout is a git repository in which testdata/parts.sh runs parts that take no time, with the real scripts/progress.sh.
type toyCheckout struct {
	t   *testing.T
	dir string
	env []string
}

func newToyCheckout(t *testing.T) *toyCheckout {
	t.Helper()
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	c := &toyCheckout{t: t, dir: t.TempDir(), env: []string{"PATH=" + os.Getenv("PATH"), "HOME=" + t.TempDir(), "ROOT=" + root}}
	c.do("git init -q && git config user.name test && git config user.email test@example.com")
	c.do("echo bin >.gitignore && echo 1 >code && git add . && git commit -qm first")
	return c
}

func (c *toyCheckout) shell(script string) (string, error) {
	cmd := exec.CommandContext(c.t.Context(), "bash", "-c", script)
	cmd.Dir, cmd.Env = c.dir, c.env
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (c *toyCheckout) do(script string) {
	c.t.Helper()
	if out, err := c.shell(script); err != nil {
		c.t.Fatalf("%s: %v\n%s", script, err, out)
	}
}

// toyRun is a run of some parts with some variables, and what it should do.
type toyRun struct {
	env, parts string
	runs       string
	fails      bool
}

var toyPartRan = regexp.MustCompile(`(?m)^ran (.*)$`)

// expect does a run, and returns its output.
func (c *toyCheckout) expect(want toyRun) string {
	c.t.Helper()
	out, err := c.shell(want.env + ` "$ROOT/test/structure/testdata/parts.sh" "$ROOT/scripts/progress.sh" ` + want.parts)
	var ran []string
	for _, m := range toyPartRan.FindAllStringSubmatch(out, -1) {
		ran = append(ran, m[1])
	}
	if !slices.Equal(ran, strings.Fields(want.runs)) || (err != nil) != want.fails {
		c.t.Fatalf("want %+v, but it ran %v, with the error %v:\n%s", want, ran, err, out)
	}
	return out
}

func TestPartsGoOnWhereTheyStopped(t *testing.T) {
	t.Parallel()
	c := newToyCheckout(t)
	c.expect(toyRun{env: "FAIL=b KILL=d", parts: "a b c d", runs: "a b c d", fails: true})
	out := c.expect(toyRun{env: "FAIL=b", parts: "a b c d", runs: "b d", fails: true})
	summary := `a +10\.\d min  passed earlier\nb +10\.\d min  FAILED\nc +10\.\d min  passed earlier\n` +
		`d +10\.\d min  passed\ntogether +40\.\d min`
	if !regexp.MustCompile(summary).MatchString(out) {
		t.Errorf("the summary doesn't have each part with its minutes and its result:\n%s", out)
	}
	if n := strings.Count(out, "built programs"); n != 1 {
		t.Errorf("built the programs %d times", n)
	}
	c.expect(toyRun{parts: "a b c d e", runs: "b e"})
	c.expect(toyRun{parts: "a b c d e"})

	// A failure replaces an earlier pass, and so does a repetition that was interrupted.
	c.expect(toyRun{env: "AGAIN=1 FAIL=a", parts: "a", runs: "a", fails: true})
	c.expect(toyRun{env: "AGAIN=1 KILL=b", parts: "b c", runs: "b", fails: true})
	c.expect(toyRun{parts: "a b c d e", runs: "a b c"})
}

func TestPartsRunAgainAfterEachChange(t *testing.T) {
	t.Parallel()
	c := newToyCheckout(t)
	c.expect(toyRun{parts: "a b", runs: "a b"})
	for _, change := range []string{
		"echo 2 >code", "echo 3 >code", "echo 4 >code && git add code", "chmod +x code", "git commit -qam second",
		"git commit -q --allow-empty -m third", "echo 1 >'new page.md'", "echo 2 >'new page.md'", "mv 'new page.md' other.md",
		"ln -s nowhere link", "ln -sf elsewhere link", "rm code",
	} {
		t.Log(change)
		c.do(change)
		c.expect(toyRun{parts: "a b", runs: "a b"})
		c.expect(toyRun{parts: "a b"})
	}
	c.do("git reset -q --hard HEAD~2 && git clean -qf && echo ignored >bin")
	c.expect(toyRun{parts: "a b"})
}

func TestPartsDontCountIfTheCheckoutChanges(t *testing.T) {
	t.Parallel()
	c := newToyCheckout(t)
	c.expect(toyRun{env: "EDIT=b", parts: "a b c", runs: "a b", fails: true})
	c.expect(toyRun{parts: "a b c", runs: "a b c"})
	c.do("git checkout -q code")
	c.expect(toyRun{env: "EDIT=b", parts: "b", runs: "b"})
	c.do("git checkout -q code")
	c.expect(toyRun{parts: "a b c", runs: "b c"})
}

// The gate's parts exist, and the guide for contributors names the same ones.
func TestReleaseGate(t *testing.T) {
	t.Parallel()
	script := textOf(t, "scripts/test")
	_, list, _ := strings.Cut(script, "\nrelease_parts=(")
	list, _, _ = strings.Cut(list, ")")
	_, guide, _ := strings.Cut(textOf(t, "CONTRIBUTING.md"), "`make test-release` runs the parts ")
	guide, _, _ = strings.Cut(guide, ". ")
	var named []string
	for _, m := range regexp.MustCompile("`([a-z0-9-]+)`").FindAllStringSubmatch(guide, -1) {
		named = append(named, m[1])
	}
	if len(named) == 0 || !slices.Equal(named, strings.Fields(list)) {
		t.Errorf("the gate has the parts %s, but CONTRIBUTING.md names %v", list, named)
	}
	for _, part := range named {
		if part != "quick" && !strings.Contains(script, "\n"+part+" ") {
			t.Errorf("scripts/test has no part %s", part)
		}
	}
}
