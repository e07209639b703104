package plugintest_test

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/plugintest"
	"github.com/mezzo-cluster/mezzo/sdk/proto/kind"
)

var testPlugin string

func TestMain(m *testing.M) { os.Exit(run(m)) }

func run(m *testing.M) int {
	dir, err := os.MkdirTemp("", "testplugin-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	testPlugin = filepath.Join(dir, "testplugin")
	build := exec.Command("go", "build", "-o", testPlugin, "./testplugin")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		fmt.Fprintf(os.Stderr, "build the test plugin: %v\n%s", err, out)
		return 1
	}
	// The tests mostly wait, so more of them than there are processors run at a time.
	flag.Parse()
	if err := flag.Set("test.parallel", "12"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return m.Run()
}

func as(t *testing.T, kind, mode string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), kind+"-"+mode)
	if err := os.Link(testPlugin, path); err != nil {
		t.Fatal(err)
	}
	return path
}

var kinds = kind.Names()

// A plugin that follows its contract passes every check.
func TestGood(t *testing.T) {
	t.Parallel()
	for _, kind := range kinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			plugintest.Test(t, plugintest.Options{
				Kind: kind, Binary: as(t, kind, "good"), Config: `{"marker":"kit","level":"9"}`,
				BadConfigs: []string{`{"path":"/nowhere"}`, `{"rule":[{"name":"bad"}]}`}, Timeout: 20 * time.Second,
			})
		})
	}
}

// Authorizers don't need PolicyToolsService, but if they have it, its answers are checked.
func TestTools(t *testing.T) {
	t.Parallel()
	o := plugintest.Options{Kind: "authorizer", Binary: as(t, "authorizer", "toolless"), Config: `{"marker":"kit"}`, Timeout: 20 * time.Second}
	results, err := plugintest.Verify(t.Context(), o, nil)
	if err != nil {
		t.Fatal(err)
	}
	skipped := 0
	for _, r := range results {
		if strings.HasPrefix(r.Check, "policy tools") && strings.Contains(r.Skipped, "PolicyToolsService") {
			skipped++
		}
		if !r.Passed() {
			t.Errorf("%+v", r)
		}
	}
	if skipped != 4 {
		t.Errorf("%d checks were skipped", skipped)
	}
	o.Binary = as(t, "authorizer", "fibs")
	if results, err = plugintest.Verify(t.Context(), o, nil); err != nil {
		t.Fatal(err)
	}
	said := ""
	for _, r := range results {
		if r.Passed() == strings.HasPrefix(r.Check, "policy tools") && r.Check != "policy tools: no configuration" && r.Check != "policy tools: invalid requests" {
			t.Errorf("%+v", r)
		}
		said += strings.Join(r.Problems, "\n") + "\n"
	}
	for _, want := range []string{"has no name", `has the severity ""`, "is NaN, want a percentage", "a file without a name", "lines 5 to 2", `with the revision ""`} {
		if !strings.Contains(said, want) {
			t.Errorf("no problem contains %q:\n%s", want, said)
		}
	}
}

// Plugins don't need Shutdown. They don't need TLS either, if that is set in the options.
func TestBare(t *testing.T) {
	t.Parallel()
	for _, plain := range []bool{false, true} {
		results, err := plugintest.Verify(t.Context(), plugintest.Options{
			Kind: "authorizer", Binary: as(t, "authorizer", "bare"), Plain: plain, Timeout: 20 * time.Second,
		}, nil)
		if err != nil {
			t.Fatal(err)
		}
		seen := 0
		for _, r := range results {
			switch r.Check {
			case "end on Shutdown":
				if seen++; !r.Passed() {
					t.Errorf("%+v", r)
				}
			case "TLS":
				if seen++; plain != (r.Skipped != "") || plain != r.Passed() || !plain && !strings.Contains(r.Problems[0], "--tls off") {
					t.Errorf("plain: %v: %+v", plain, r)
				}
			}
		}
		if seen != 2 {
			t.Errorf("not all checks ran: %+v", results)
		}
	}
}

func TestOptions(t *testing.T) {
	t.Parallel()
	if _, err := plugintest.Verify(t.Context(), plugintest.Options{Kind: "spoon", Binary: "x"}, nil); err == nil {
		t.Error("Verify accepts an unknown kind")
	}
	if _, err := plugintest.Verify(t.Context(), plugintest.Options{Kind: "isolator"}, nil); err == nil {
		t.Error("Verify accepts options without a binary")
	}
	results, err := plugintest.Verify(t.Context(), plugintest.Options{Kind: "isolator", Binary: "/nowhere"}, nil)
	if err != nil || len(results) != 1 || results[0].Passed() || !strings.Contains(results[0].Problems[0], "/nowhere") {
		t.Errorf("%+v, %v", results, err)
	}
}

// A plugin that leaves a file open for each container is reported, also if it does so only for some labels.
func TestHoards(t *testing.T) {
	t.Parallel()
	for mode, labels := range map[string]map[string]string{"hoards": nil, "good": {"hoard": "yes"}} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			results, err := plugintest.Verify(t.Context(), plugintest.Options{
				Kind: "isolator", Binary: as(t, "isolator", mode), Labels: labels, Timeout: 5 * time.Second,
			}, nil)
			if err != nil {
				t.Fatal(err)
			}
			for _, r := range results {
				if found := strings.Contains(strings.Join(r.Problems, "\n"), "closes the files that it has opened"); found != (r.Check == "nothing left behind") {
					t.Errorf("%s: %q", r.Check, r.Problems)
				}
			}
		})
	}
}

// A report has the problem, the contract's text and page, and the plugin's output.
func TestReport(t *testing.T) {
	t.Parallel()
	results, err := plugintest.Verify(t.Context(), plugintest.Options{Kind: "isolator", Binary: as(t, "isolator", "early"), FailFast: true}, nil)
	if err != nil || len(results) != 1 {
		t.Fatalf("%+v, %v", results, err)
	}
	report := strings.Join(results[0].Report(), "\n")
	for _, want := range []string{
		"ended during its start: exit status", "\nThe contract: When started without arguments", "\nRead on: docs/reference/wire.md#starting",
		"\nThe plugin printed: ", "the moon is in the wrong phase",
	} {
		if !strings.Contains(report, want) {
			t.Errorf("the report doesn't contain %q:\n%s", want, report)
		}
	}
	if lines := (plugintest.Result{Check: "x", Contract: "y"}).Report(); lines != nil {
		t.Errorf("a passed check has a report: %q", lines)
	}
}
